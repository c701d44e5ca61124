# All settings that results depend on. After an edit, `dvc repro` runs only the stages that it affects.
# `vsr add --list` shows the studies that can be merged in.
version: 3

# Your own footage is one entry. Here a folder of videos, of which `beach` is held out for testing:
#   holidays: {kind: videos, source: ../holidays, split: train, splits: {beach: test}}
corpora: {}                       # HR clips

degradations: []                  # recipes of recipes/degradations.yaml, applied where a training or test reads them

priors: {}                        # models that compute masks or flow

masks: {}                         # a prior and the frames to compute it for: hr/<corpus> or lr/<corpus>/<degradation>

flows: {}

starts: {}                        # flow networks and autoencoders that experiments start from

joins: {}                         # pairs of networks to start from together

experiments: {}                   # methods of recipes/methods.yaml, trained on a corpus

baselines: {}                     # methods that are not trained here

externals: {}                     # other tools: their results, or a command

tests:                            # the pairs to test on; a method that no suite or claim names is tested on all of them
  corpora: {}
  degradations: []

cells: named                      # test the other methods only where a suite or claim names them; or `all`

suites: {}                        # the tables of the report

claims: {}                        # experiments with and without a part, for the report to judge
