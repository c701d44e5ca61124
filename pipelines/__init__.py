"""Everything between footage and results. Programs and notebooks use it through `import vsr`."""

from pipelines.compat import moved

moved.install()
