"""What should lie elsewhere, and why: rules that go from what was measured to advice. None has a clock or a thread."""
