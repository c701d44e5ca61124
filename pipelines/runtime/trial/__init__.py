"""`--trial`: a study on a few clips and steps in a scratch workspace, and a forecast of all of it."""
