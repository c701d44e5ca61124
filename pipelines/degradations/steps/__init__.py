"""The steps of recipes, each with its draw and its apply. Importing a module here registers its step.

Their schemas are in `pipelines.params.degradations`, so that params.yaml is checked without importing torch. The step `choice`
only selects other steps, and belongs to `draw`.
"""

from pipelines.degradations.registry import operation as operation
from pipelines.degradations.steps import (  # noqa: F401
    anisotropic,
    bicubic,
    blur,
    codec,
    fit,
    gaussian,
    gaussian_noise,
    jpeg,
    poisson_noise,
    resize,
    sharpen,
    temporal,
)
