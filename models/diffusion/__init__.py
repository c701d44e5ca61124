"""Parts of latent diffusion networks. No module here registers a network."""
