"""Turns long videos into short clips, *excerpts*, each inside one shot (docs/excerpts.md).

The stage `split` chooses the excerpts, and records them in `splits/<corpus>.json`. The stage
`ingest` then decodes only those at their full size. The files are in the order of that work:

| file | what it does |
|---|---|
| `measures.py` | reduces each frame to a few numbers |
| `survey.py` | measures all frames of a video, in pieces that workers can share |
| `transitions.py` | finds fades and dissolves |
| `shots.py` | finds cuts, and says of each frame why it is unusable, if it is |
| `choice.py` | spreads a video's excerpts over its shots, and leaves out repeated material |
| `record.py` | describes what was chosen and dropped |
| `splits.py` | puts videos into splits |
| `bars.py`, `reading.py` | decode an excerpt, and convert it to square pixels in 8 bits |
| `store_record.py` | keeps a sample of what was dropped, for the report's contact sheet |
"""
