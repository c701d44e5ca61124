"""Answers the questions of `questions.py`: `python -m pipelines.runtime.scheduler.price.answering DIR`.

Several such processes share the folder. Each takes the questions that no other has begun, and
writes `KEY.json` with the counts, or `KEY.txt` with the reason why there are none.
"""

from __future__ import annotations

import pickle
import sys
from pathlib import Path

from models.common import foreign
from pipelines import params
from pipelines.runtime.scheduler.price.questions import QUESTIONS, Question
from pipelines.support import checkout
from pipelines.support.disk import atomic
from pipelines.support.errors import VSRError
from pipelines.support.machine import cpu
from pipelines.training.costs import counts


def answer_all(folder: Path) -> None:
    """Answer the folder's questions that are still free."""
    questions: dict[str, Question] = pickle.loads((folder / QUESTIONS).read_bytes())
    for key, question in questions.items():
        try:
            (folder / f"{key}.begun").touch(exist_ok=False)
        except FileExistsError:
            continue
        cpu.freeze_objects()  # a count collects garbage, which would visit all imports each time
        count = getattr(counts, question.function)
        try:
            answer = count(question.network, question.options, **question.arguments)
        except Exception as error:  # a user's code raises anything
            reason = f"it cannot run without data ({foreign.explain(error)})"
            if isinstance(error, VSRError):
                reason = str(error).rstrip(".")
            atomic.write(folder / f"{key}.txt", reason.encode(), durable=False)
        else:
            atomic.write(folder / f"{key}.json", answer.model_dump_json().encode(), durable=False)


if __name__ == "__main__":
    checkout.use_networks(params.ROOT / checkout.NETWORKS)
    answer_all(Path(sys.argv[1]))
