"""Admin commands are defined in one module per family."""
