"""Blind pairwise comparisons of a suite's methods by human viewers.

Read the files in the order of a study:

1. `page.py` writes the voting page, and a key that says which method made each video.
2. `votes.py` reads the files that the viewers saved, and looks their videos up in the keys.
3. `preferences.py` matches the votes with current results, and sums them up for the report.
4. `scaling.py` has the statistics for that: preference rates and scores with their intervals.
"""
