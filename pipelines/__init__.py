"""Everything between footage and results. `pipelines.api` is the entry for programs and notebooks."""

from pipelines import moved

moved.install()
