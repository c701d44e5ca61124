"""The parts that only SDATC has."""
