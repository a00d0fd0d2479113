"""The memory and CPU that the machine, or its container, has for this process."""
