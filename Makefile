# make demo      the seven papers' methods, BasicVSR and EDVR, trained alike on generated clips and tested under five degradations
# make benchmark the seven systems and pretrained networks on Vid4, in a workspace of its own
# make test      style, types and the quick tests
# make test-slow the other tests, and a job on a local cluster
# make test-cluster a job on separate hosts, as root; FORM=long adds real footage and outages
# make test-papers the studies of paper size as trials, on miniatures of their data; it takes hours
# make test-long the tests and cases that take too long for CI
# make chaos     a small run repeated under random kills, damaged files and S3 responses, and faults after a training
# make docs      the manual as a site with search, in site/; it also rewrites docs/reference
# make bench     the speed tables
# make setup TORCH=cpu   installs PyTorch without CUDA; the default build needs NVIDIA's driver 580 or newer for a GPU
# make ui        the comparison in MLflow, in a browser
# make clean     deletes the outputs of all stages; DVC's cache and the checkpoints stay
.PHONY: setup benchmark demo test lint types tests test-slow test-cluster test-papers test-long chaos docs bench ui clean

VERSION := $(shell cat .python-version)
PYTHON ?= $(shell command -v python$(VERSION) || command -v python3)
# uv does not read pip.conf: set UV_DEFAULT_INDEX for a mirror, or run make INSTALL=".venv/bin/pip install".
INSTALL ?= $(BIN)/python -m pip install --quiet --disable-pip-version-check --constraint constraints.txt uv && \
	$(BIN)/uv pip install --python $(BIN)/python --compile-bytecode $(if $(TORCH),--torch-backend $(TORCH) --reinstall-package torch --reinstall-package torchvision)
BIN := .venv/bin
READY := .venv/.ready
# An environment that was made elsewhere and moved has the old place in all of its scripts.
MOVED := $(shell test -f .venv/bin/activate && ! test -L .venv && ! grep -qF '$(CURDIR)/.venv' .venv/bin/activate && echo moved)
BENCHMARK_SUITES := benchmark $(addprefix seven_,x4 scales frame_rate compressed realworld rendered)
BENCHMARK := workspaces/benchmark
unexport PYTHONDONTWRITEBYTECODE  # images of containers often set it, and every process would compile the project again

setup: $(READY)
ifneq ($(MOVED)$(TORCH),)
.PHONY: $(READY)
endif

$(READY): .python-version pyproject.toml constraints.txt
	@"$(PYTHON)" -c "import sys; sys.exit(not sys.version.startswith('$(VERSION).'))" || { echo "error: Python $(VERSION) is needed: install it, or run make PYTHON=/path/to/python."; exit 1; }
	$(if $(MOVED),rm -rf .venv)
	@test -L .venv || test -d .venv/lib/python$(VERSION) || rm -rf .venv  # it has another Python
	test -x $(BIN)/python || $(PYTHON) -m venv .venv
	$(INSTALL) --quiet --constraint constraints.txt --editable '.[dev]'
	@test -e .git || git init --quiet  # DVC needs a repository, and a ZIP download has none
	@touch $@

# Paths that are relative to this folder would mean others in the workspace.
FROM_HERE = for name in VSR_DATA VSR_WEIGHTS; do value=$$(printenv $$name); case $$value in ""|/*|\~*) ;; *) export $$name="$$PWD/$$value";; esac; done
benchmark: $(READY)
	test -f $(BENCHMARK)/params.yaml || $(BIN)/vsr init $(BENCHMARK) --study benchmark
	@$(FROM_HERE); cd $(BENCHMARK) && vsr="$(CURDIR)/$(BIN)/vsr" && \
		"$$vsr" add seven && "$$vsr" fetch vid4 && \
		for name in vgg16 squeezenet1_1; do "$$vsr" weights --download $$name || true; done && \
		"$$vsr" repro --jobs 2 --skip-missing $(addprefix --suite ,$(BENCHMARK_SUITES)) && echo && "$$vsr" report --tables
	@echo "These paths are in $(BENCHMARK); for MLflow, run vsr ui there."

demo: $(READY)
	VSR_OFFLINE=1 $(BIN)/vsr repro --jobs 2
	@echo
	@echo "Next:    make ui opens the comparison in MLflow."
	@echo "Priors:  this demo downloads nothing, so Felzenszwalb's masks stand in for SAM's and DIS's flow for RAFT's."
	@echo "         For SAM 2.1 and RAFT, write sam: sam2_tiny and raft: raft_small in params.yaml, and run $(BIN)/vsr repro -j 2"

test: $(READY)
	$(MAKE) --no-print-directory --jobs 2 lint tests

lint: $(READY)
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/lint-imports --no-cache --no-logo
	$(MAKE) --no-print-directory types

types:
	$(BIN)/mypy

# One thread each, as several tests run at a time.
PYTEST = OMP_NUM_THREADS=1 $(BIN)/pytest --dist loadfile --no-loadscope-reorder
MEMORY := tests/pipelines/runtime/ray/test_memory.py
tests: $(READY)
	$(PYTEST) -m 'not long and not slow' --numprocesses 2 --ignore $(MEMORY)

# The tests of memory run alone, as they fill what the others would need.
test-slow: $(READY)
	$(BIN)/pytest $(MEMORY)
	$(PYTEST) -m 'slow and not long' --numprocesses 3 --ignore $(MEMORY) --ignore tests/cluster

# The tests name what is still missing. SeaweedFS 4.12 to 4.20 keep a core busy while idle.
test-cluster: $(READY)
	@if [ "$$(id -u)" = 0 ] && ! command -v weed >/dev/null && [ ! -x .venv/lab/bin/weed ] && command -v micromamba >/dev/null; then \
		micromamba create --quiet --yes --prefix "$(CURDIR)/.venv/lab" --channel conda-forge 'seaweedfs<4.12'; fi
	$(BIN)/pytest -rs -m '$(or $(FORM),not long)' tests/cluster

test-papers: $(READY)
	$(BIN)/pytest -m long tests/papers

test-long: $(READY)
	$(PYTEST) -m long --ignore tests/cluster --ignore tests/papers --numprocesses 2 --timeout 3600

chaos: $(READY)
	$(BIN)/python -m tests.support.chaos --faults 50 --minutes 30
	$(BIN)/python -m tests.support.byte_chaos --faults 100
	$(BIN)/python -m tests.support.late_chaos

docs: $(READY)
	$(BIN)/python -m docs.site.references
	$(BIN)/sphinx-build --quiet --fail-on-warning --fresh-env --conf-dir docs/site --doctree-dir site/.doctrees . site
	@echo "Open site/index.html."

bench: $(READY)
	$(BIN)/python -m benchmarks

ui: $(READY)
	$(BIN)/vsr ui

clean:
	$(BIN)/python -m pipelines.runtime.cleanup
