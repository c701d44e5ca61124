"""Computes what the report shows, as plain data that each format in `render/` can write.

Read `tables/parts.py` first. It defines the types that the others use: `Pair`, a corpus under a
degradation, and `Heading`, how a metric is displayed. Functions that rank or judge expect results
from `same_frames.current`, which leaves out outdated results and means over unlike frames.

- `tables/`: the ranked tables of suites and of clips.
- `statistics.py`: paired differences with their intervals, over clips and seeds.
- `lineup.py`: the rows of all tables, with their seeds, and which of them are only references.
- `budgets.py`, `alike.py`, `trainings.py`: whether rows were trained alike, and the table that says how.
- `records.py`: what the trainings have recorded. `progress.py`: whether they sufficed.
- `marks.py`: the marks of each result, for charts, DVC's metrics and `vsr.results`.
- `answer.py`: the best and the recommended method on each pair; `footage_ranking.py` for a user's clips.
- `summary.py`: the table of gains that opens the report, with advice on each pair.
- `gains.py`: each result's gain over bicubic and its rank. `colours.py`: each method's colour.
- `claims.py`: the verdicts on ablations.
- `overview.py`: all metrics of a pair, and results.csv. `compare.py`: the command `vsr compare`.
- `facts.py`, `recipes.py`, `titles.py`: costs, and descriptions of what was run.
- `outdated.py`: the results that are left out, and how to renew them.
- `families.py`: degradations that differ in one number, for charts of robustness.
- `samples.py`, `restored.py`: a result's sample images, and its whole restored clips.
- `terminal_table.py`: the style of tables in a terminal.
"""
