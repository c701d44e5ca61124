"""The parts that only STAR has."""
