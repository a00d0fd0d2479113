"""Host monitoring measures the memory and CPU that the host or container makes available to this process."""
