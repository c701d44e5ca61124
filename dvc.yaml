# The stage graph, generated from the declarations in pipelines/graph/kinds.
# It iterates over cells.json, which is generated from params.yaml, so new entries need no change here.
# DVC has no optional dependencies. A stage that lacks one which is marked "if any" repeats another.
# A stage's params are those of params.yaml and the recipes. cells.json has a copy of those that a comparison generates.

vars:
  - cells.json:graph

metrics: # for `dvc metrics show` and `dvc metrics diff`, one row per method
  - report/dvc/metrics

plots: # for `dvc plots show` and `dvc plots diff`; the templates are in .dvc/plots
  - psnr_by_pair:
      title: PSNR on each test pair, by method
      template: pairs
      x: pair
      x_label: test pair
      y:
        report/dvc/scores.json: psnr
      y_label: PSNR (dB)
  - ssim_by_pair:
      title: SSIM on each test pair, by method
      template: pairs
      x: pair
      x_label: test pair
      y:
        report/dvc/scores.json: ssim
      y_label: SSIM
  - psnr_by_gmacs:
      title: PSNR against cost, by method
      template: costs
      x: gmacs
      x_label: GMAC per frame
      y:
        report/dvc/scores.json: psnr
      y_label: PSNR (dB)
  - training_curves:
      title: PSNR during training, by method
      template: curves
      x: step
      x_label: step
      y:
        report/dvc/curves.json: psnr
      y_label: PSNR (dB)

stages:
  code:
    desc: fingerprints of the code of every stage, network and recipe, without comments and docstrings
    cmd: python -m stages.preflight.code --release 0.12
    deps:
      - cells.json
      - models
      - networks
      - params.yaml
      - pipelines
      - recipes # each recipe and profile has the fingerprint of its degradation steps
      - stages
    outs:
      - data/code: # never taken from the run cache, but `dvc pull` gets it with the results
          persist: true

  # Nothing depends on this stage, so a single stage needs only its own weights. `dvc repro` runs it early because it stands here.
  check:
    desc: missing weights, networks that cannot be created and the controls of claims, checked before any training starts
    cmd: python -m stages.preflight.check
    params:
      - params.yaml: # DVC cannot depend on a key that may be absent, as `claims` is
      - cells.json: # with one key named, `dvc params diff` leaves out the hundreds of generated ones
          - cells
    deps:
      - recipes/methods.yaml
      - data/code # it tries a user's code

  source:
    foreach: ${graph.source}
    do:
      desc: checksum of the footage of ${key}
      cmd: python -m stages.preflight.source --corpus ${key}
      always_changed: true # DVC would walk the folder for each stage; an unchanged checksum makes nothing stale
      params:
        - corpora.${key}.source
      deps:
        - data/code/stages/preflight.source.json
      outs:
        - data/sources/${key}.json:
            persist: true

  split:
    foreach: ${graph.split}
    do:
      desc: the excerpts of ${key}, and the clips that `hold_out` chooses
      cmd: python -m stages.split --corpus ${key}
      params:
        - corpora.${key}
      deps:
        - ${item.source}
        - data/code/stages/split.json
      outs:
        - splits/${key}.json: # git keeps it, and the stage reads its own earlier choice
            cache: false
            persist: true

  ingest:
    foreach: ${graph.ingest}
    do:
      desc: HR clips of the corpus ${key}
      cmd: python -m stages.ingest --corpus ${key}
      params:
        - ${item.params}:
            - corpora.${key}
      deps:
        - ${item.source}
        - ${item.splits} # if any
        - data/code/stages/${item.code}.json
      outs:
        - data/hr/${key}
        - data/lr/${key}/rendered
        - data/priors/rendered/lr/${key}/rendered
        - data/truth/${key}

  given:
    foreach: ${graph.given}
    do:
      desc: the LR clips that come with the corpus ${key}, if it has pairs or no ground truth
      cmd: python -m stages.given --corpus ${key}
      params:
        - corpora.${key}
      deps:
        - ${item.source}
        - data/code/stages/${item.code}.json
      outs:
        - data/lr/${key}/given

  degrade:
    foreach: ${graph.degrade}
    do:
      desc: LR clips of ${item.corpus} under ${item.degradation}
      cmd: python -m stages.degrade --corpus ${item.corpus} --degradation ${item.degradation}${item.options}
      params:
        - ${item.recipes}:
            - ${item.recipe}
      deps:
        - data/hr/${item.corpus}
        - data/code/recipes/${item.degradation}.json
        - data/code/stages/degrade.json
      outs:
        - data/lr/${item.corpus}/${item.degradation}

  masks:
    foreach: ${graph.masks}
    do:
      desc: segment masks of ${item.frames}
      cmd: python -m stages.masks --masks ${key}${item.options}
      params:
        - ${item.params}:
            - priors.${item.prior}
            - ${item.entry} # its entry of `masks`, if any
      deps:
        - data/${item.frames}
        - data/code/priors/${item.prior}.json # its folder of weights, if any
        - data/code/stages/masks.json
      outs:
        - data/priors/${item.prior}/${item.frames}

  flows:
    foreach: ${graph.flows}
    do:
      desc: optical flow of ${item.frames}
      cmd: python -m stages.flows --flows ${key}${item.options}
      params:
        - ${item.params}:
            - priors.${item.prior}
            - ${item.entry} # its entry of `flows`, if any
      deps:
        - data/${item.frames}
        - data/code/stages/flows.json
      outs:
        - data/priors/${item.prior}/${item.frames}

  prior:
    foreach: ${graph.prior}
    do:
      desc: your own prior ${item.prior} of ${item.corpus} under ${item.degradation}
      cmd: python -m stages.prior --prior ${item.prior} --corpus ${item.corpus} --degradation ${item.degradation}${item.options}
      params:
        - priors.${item.prior}
      deps:
        - data/lr/${item.corpus}/${item.degradation}
        - ${item.side} # the side information that it reads, if any
        - data/code/priors/${item.prior}.json
        - data/code/stages/prior.json
      outs:
        - data/priors/${item.prior}/lr/${item.corpus}/${item.degradation}

  start:
    foreach: ${graph.start}
    do:
      desc: ${item.network} ${key} for methods to start from, trained here or published
      cmd: python -m stages.start --start ${key}${item.options}
      params:
        - ${item.params}:
            - starts.${key}
      deps:
        - data/hr/${item.corpus}
        - data/truth/${item.corpus}
        - ${item.held_out[0]} # other corpora whose test or validation clips it must not repeat, if any
        - ${item.held_out[1]}
        - ${item.held_out[2]}
        - ${item.held_out[3]}
        - ${item.held_out[4]}
        - data/code/networks/${item.network}.json
        - data/code/starts/${key}.json
        - data/code/stages/start.json
      outs:
        - data/trained/${key}

  join:
    foreach: ${graph.join}
    do:
      desc: ${item.first} and ${item.second} in one folder, to start from both
      cmd: python -m stages.join --join ${key}
      params:
        - ${item.params}:
            - joins.${key}
      deps:
        - data/trained/${item.first}
        - data/trained/${item.second}
        - data/code/stages/join.json
      outs:
        - data/trained/${key}

  latents:
    foreach: ${graph.latents}
    do:
      desc: ${item.start} with its latents of ${item.sampled_on}, to train a decoder from
      cmd: python -m stages.latents --latents ${key}${item.options}
      params:
        - ${item.params}:
            - latents.${key}
            - ${item.prompt} # if any
      deps:
        - ${item.reads[0]} # its LR clips and priors
        - ${item.reads[1]}
        - ${item.reads[2]}
        - ${item.reads[3]}
        - ${item.reads[4]}
        - ${item.reads[5]}
        - ${item.reads[6]}
        - ${item.reads[7]}
        - ${item.reads[8]}
        - ${item.reads[9]}
        - ${item.reads[10]}
        - ${item.reads[11]}
        - ${item.reads[12]}
        - ${item.reads[13]}
        - ${item.reads[14]}
        - ${item.reads[15]}
        - ${item.reads[16]}
        - ${item.reads[17]}
        - ${item.reads[18]}
        - ${item.reads[19]}
        - data/trained/${item.start}
        - data/code/stages/latents.json
      outs:
        - data/trained/${key}

  tool:
    foreach: ${graph.tool}
    do:
      desc: checksums of the results or the program of ${key}
      cmd: python -m stages.externals.tool --method ${key}
      always_changed: true # only some entries have a folder of results; unchanged checksums make nothing stale
      params:
        - ${item.params}:
            - externals.${key}
            - tests
      deps:
        - data/code/stages/externals.tool.json
      outs:
        - data/tools/${key}

  train:
    foreach: ${graph.train}
    do:
      desc: ${item.method} (${item.profile}) trained on ${item.trained_on}
      cmd: python -m stages.train --experiment ${key}${item.options}
      params:
        - ${item.params}:
            - experiments.${key}
            - ${item.prompt} # if any
        - ${item.recipes}:
            - ${item.recipe}
      deps:
        - data/hr/${item.corpus}
        - ${item.reads[0]} # its LR clips, priors, initial checkpoint, points and further corpora, if any
        - ${item.reads[1]}
        - ${item.reads[2]}
        - ${item.reads[3]}
        - ${item.reads[4]}
        - ${item.reads[5]}
        - ${item.reads[6]}
        - ${item.reads[7]}
        - ${item.reads[8]}
        - ${item.reads[9]}
        - ${item.reads[10]}
        - ${item.reads[11]}
        - ${item.reads[12]}
        - ${item.reads[13]}
        - ${item.reads[14]}
        - ${item.reads[15]}
        - ${item.reads[16]}
        - ${item.reads[17]}
        - ${item.reads[18]}
        - ${item.reads[19]}
        - ${item.reads[20]}
        - ${item.reads[21]}
        - ${item.reads[22]}
        - ${item.reads[23]}
        - ${item.reads[24]}
        - data/code/networks/${item.method}.json
        - data/code/profiles/${item.method}.${item.profile}.json
        - data/code/stages/train.json
      outs:
        - data/trained/${key}

  adopt:
    foreach: ${graph.adopt}
    do:
      desc: ${item.method}, in closed form or with pretrained weights
      cmd: python -m stages.adopt --baseline ${key}
      params:
        - ${item.params}:
            - baselines.${key}
        - ${item.recipes}:
            - ${item.recipe}
      deps:
        - data/code/networks/${item.method}.json
        - data/code/profiles/${item.method}.${item.profile}.json
        - data/code/stages/adopt.json
      outs:
        - data/trained/${key}

  # Restoring and scoring are separate stages, so that a new metric does not restore the frames again.
  restore:
    foreach: ${graph.restore}
    do:
      desc: ${item.corpus} under ${item.degradation} restored by ${item.method}
      cmd: python -m stages.${item.module} --method ${item.method} --corpus ${item.corpus} --degradation ${item.degradation}${item.options}
      params:
        - ${item.params}:
            - tests.corpora.${item.corpus}.split
            - ${item.settings} # the network's passes, or the entry of another tool
            - ${item.prompt} # if any
      deps:
        - data/hr/${item.corpus}
        - data/lr/${item.corpus}/${item.degradation}
        - ${item.tested} # the network, or the checksums of another tool
        - ${item.priors[0]} # its priors, if any
        - ${item.priors[1]}
        - ${item.priors[2]}
        - ${item.priors[3]}
        - data/code/stages/${item.module}.json
      outs:
        - data/restored/${item.method}/${item.corpus}/${item.degradation}

  score:
    foreach: ${graph.score}
    do:
      desc: scores of ${item.method} on ${item.corpus} under ${item.degradation}
      cmd: python -m stages.score --method ${item.method} --corpus ${item.corpus} --degradation ${item.degradation}
      params:
        - ${item.params}:
            - tests.corpora.${item.corpus}
      deps:
        - data/hr/${item.corpus}
        - data/lr/${item.corpus}/${item.degradation}
        - data/restored/${item.method}/${item.corpus}/${item.degradation}
        - data/code/recipes/${item.degradation}.json # the metric `consistency` degrades again
        - data/code/stages/${item.code}.json
      outs:
        - results/${item.method}/${item.corpus}/${item.degradation}

  # Measures time and memory, so `vsr repro` runs nothing else at the same time.
  measure:
    foreach: ${graph.measure}
    do:
      desc: cost of ${item.method} on ${item.corpus}
      cmd: python -m stages.${item.module} --method ${item.method} --corpus ${item.corpus}${item.options}
      params:
        - ${item.params}:
            - tests.corpora.${item.corpus}.split
            - ${item.settings} # the network's passes, or the entry of another tool
      deps:
        - data/hr/${item.corpus}
        - ${item.tested} # the network, or the checksums of another tool
        - data/code/stages/${item.code}.json
      outs:
        - results/${item.method}/${item.corpus}/_measured

  report:
    desc: the comparison of all results as a web page, Markdown and CSV
    cmd: python -m stages.report
    params:
      - params.yaml:
    deps:
      - recipes/degradations.yaml # as params, the recipes would be copied into dvc.lock, which DVC always reads
      - recipes/methods.yaml
      - cells.json
      - results
      - data/code/recipes # the steps declare their severity
      - data/code/stages/report.json
    outs:
      - report: # never taken from the run cache, because the stage also updates MLflow
          persist: true
