"""The format of clip stores, and how they are written. `pipelines.clips.store` reads them and has the public names."""
