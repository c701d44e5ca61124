"""Everything between footage and results. Programs and notebooks use it through `import vsr`."""

from pipelines import moved

moved.install()
