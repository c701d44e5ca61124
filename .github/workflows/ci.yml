name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

env:
  UV_TORCH_BACKEND: cpu # the runner has no GPU, and little disk for CUDA's libraries

jobs:
  check:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: lint, command: make lint docs}
          - {name: unit, command: make tests}
          - {name: integration, command: make test-slow}
          - {name: demo, command: make demo && .ci/install}
    steps:
      - &checkout
        uses: actions/checkout@v5
        with:
          persist-credentials: false
      - &python
        uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: ${{ matrix.command }}

  lab:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - *checkout
      - *python
      - run: make setup
      - run: '"$CONDA/bin/conda" create --yes --prefix .venv/lab --override-channels --channel conda-forge "seaweedfs<4.12"'
      - name: Fail if the lab would be skipped
        run: sudo .venv/bin/python -c 'import sys; from tests.cluster.lab import lacking; sys.exit(lacking())'
      - run: sudo make test-cluster

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - *checkout
      - *python
      - run: make test-long
