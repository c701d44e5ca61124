"""The part of the stage `score` that is slow to import.

`stages/score.py` imports it only if the method applies to the test pair, so that the other pairs
end quickly. The only module is `score_clips.py`: read its `score_and_log` first. How clips are
scored is the subject of `pipelines/evaluation/`.
"""
