"""The command `vsr`, also as `python -m vsr`."""

from vsr._startup import prefer_own_packages


def main() -> None:
    """Run the command line, whichever packages `PYTHONPATH` has."""
    prefer_own_packages()
    from pipelines import cli

    cli.main()


if __name__ == "__main__":
    main()
