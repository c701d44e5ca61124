"""Turns long videos into short clips, *excerpts*, each inside one shot (docs/excerpts.md).

The stage `split` chooses the excerpts, and records them in `splits/<corpus>.json`. The stage
`ingest` then decodes only those at their full size. The files are in the order of that work:

| file | what it does |
|---|---|
| `measures.py` | reduces each frame to a few numbers |
| `quality.py`, `bars.py` | measure the sharpness, noise and blocks of a frame, and its black bars |
| `survey.py` | measures all frames of a video, in pieces that workers can share |
| `transitions.py` | finds fades and dissolves |
| `timing.py` | finds copies of frames, and frames that are unevenly spaced |
| `framing.py` | finds the largest size at which a shot is sound |
| `shots.py` | finds cuts, and says of each frame why it is unusable, if it is |
| `choice.py` | spreads a video's excerpts over its shots, and leaves out repeated material |
| `record.py` | describes what was chosen and dropped |
| `splits.py` | puts videos into splits |
| `reading.py` | decodes an excerpt, and converts it to square pixels in 8 bits |
| `store_record.py` | keeps a sample of what was dropped, for the report's contact sheet |

Workers share a long video in stretches, and the excerpts do not depend on their number.
`.vsr/surveys/` keeps the measures of each frame, so that an edit or a new video decodes no other
video again. It can be deleted. In the store's manifest, an excerpt's `parameters` have its first
`frame`, its time in `seconds`, its `conversions`, and its worst `sharpness`, `noise` and
`blockiness`.
"""
