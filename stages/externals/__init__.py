"""The stages of external methods: other tools, given as a command or as a folder of results."""
