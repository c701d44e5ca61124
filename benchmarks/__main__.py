"""Runs benchmarks and says which ratios have moved: `python -m benchmarks [--keep] [name …]`.

Every benchmark prints its table and returns its ratios, where less is faster. They are compared
with those in `benchmarks/ratios.csv`.
"""

from __future__ import annotations

import argparse
import importlib

from benchmarks.support import ratios

NAMES = (
    "crops",
    "degradations",
    "workers",
    "starting",
    "pool",
    "stages",
    "pipeline.overhead",
    "pipeline.idle",
    "pipeline.idle_plan",
    "pipeline.scaling",
    "pipeline.cores",
    "pipeline.own_inputs",
    "pipeline.commands",
    "pipeline.mask_workers",
    "film",
    "flows",
    "convolution",
    "deform",
    "upsamplers",
    "training",
    "feeding",
    "supply",
    "engines",
    "engines.priors",
    "engines.sam",
    "report",
    "earlier_release",
    "wide",
)


def main() -> None:
    """Run the benchmarks that the command line names."""
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks", description="Print speed tables and say what has moved."
    )
    parser.add_argument(
        "names", nargs="*", metavar="name", help=f"{', '.join(NAMES)}; all if none is named"
    )
    parser.add_argument(
        "--keep", action="store_true", help="keep the new ratios, to compare the next runs with"
    )
    options = parser.parse_args()
    if unknown := set(options.names) - set(NAMES):
        parser.error(
            f"there is no benchmark {', '.join(sorted(unknown))}: choose from {', '.join(NAMES)}"
        )
    found: ratios.Ratios = {}
    for name in options.names or NAMES:
        module = importlib.import_module(f"benchmarks.{name}")
        print("", (module.__doc__ or name).partition("\n\n")[0].strip(), sep="\n", flush=True)
        found |= {(name, case): ratio for case, ratio in module.main().items()}
    kept = ratios.read()
    print(
        f"\nRatios that moved by more than {ratios.TOLERANCE:.0%}, or have nothing to compare with"
    )
    for line in ratios.moved(kept, found) or ["none"]:
        print(f"  {line}")
    if options.keep:
        ratios.write(kept | found)


if __name__ == "__main__":
    main()
