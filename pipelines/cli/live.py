"""`vsr restore SRC -`: restores standard input or a file to a stream on standard output."""

from __future__ import annotations

import io
import logging
import os
import select
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, TextIO, get_args

import typer

from pipelines.support.errors import VSRError, unknown
from pipelines.support.machine.system import POSIX

if TYPE_CHECKING:
    from collections.abc import Iterable
    from fractions import Fraction

    import numpy as np
    from _typeshed import WriteableBuffer

    from pipelines.clips.video.fields import Fields
    from pipelines.clips.video.stream import Header
    from pipelines.restoring.live import Lookahead
    from pipelines.tools.footage.model import Model
    from pipelines.tools.footage.options import FileOptions

log = logging.getLogger(__name__)

STREAM = Path("-")
BROKEN_PIPE = 141
"""Exit status if the reader of standard output has closed the pipe.

It is 128 plus the number of SIGPIPE, as for other tools.
"""


def is_stream(source: Path, destination: Path) -> bool:
    """Whether DST names standard output.

    Raises:
        VSRError: only SRC is `-`.
    """
    if source == STREAM != destination:
        raise VSRError(
            "a stream from standard input is written to standard output: use - for both SRC and "
            "DST, and let ffmpeg write the file."
        )
    return destination == STREAM


def restore(model: Model, options: FileOptions) -> None:
    """Restore a stream from standard input to standard output.

    Raises:
        VSRError: the stream cannot be read or is truncated; complete frames are restored first.
        SystemExit: the reader of standard output has closed the pipe.
    """
    from pipelines.clips import video
    from pipelines.restoring.live import live, lookahead
    from pipelines.restoring.passes import is_recurrent
    from pipelines.restoring.runners import TooLarge
    from pipelines.restoring.sizes import Wanted
    from pipelines.tools.footage import guidance
    from pipelines.tools.footage.estimate import announce
    from pipelines.tools.footage.finishing import Finish, tap
    from pipelines.tools.footage.pieces import Pieces, chosen_passes, restarts

    network = model.network
    raw = options.raw
    matrix = options.matrix
    window, overlap = chosen_passes(model, options.window, options.overlap)
    wanted = Wanted(options.scale, options.size, options.height, options.width)
    if matrix is not None and matrix not in get_args(video.Matrix):
        raise unknown("matrix", matrix, get_args(video.Matrix))
    passes = lookahead(network, window, overlap)
    headerless = video.raw_header(raw) if raw is not None else None
    finish = Finish(network, options.strength, recurrent=is_recurrent(network))
    _check_pipe(sys.stdin, "input")
    _check_pipe(sys.stdout, "output")
    stdin = io.BufferedReader(_Interruptible(sys.stdin.fileno(), closefd=False))
    # `matrix` was checked above.
    source = video.Stream(stdin, "standard input", headerless, matrix)  # type: ignore[arg-type]
    header = source.header
    rate = f" at {float(header.fps):g} frames per second" if header.fps else ""
    typer.echo(
        f"{network.name}: {header.width}x{header.height}{rate}, {_delay(passes, header.fps)}",
        err=True,
    )
    network = wanted.cheapest(network, (header.height, header.width))
    sizes = wanted.of(network, (header.height, header.width))
    scales = guidance.scales_of(network, model.checkpoint)
    warnings = guidance.scale_notes(scales, sizes.written[0] / header.height)
    fields = _fields_of(header, options.field_order)
    deinterlacing = [f"the stream is {fields}, and is deinterlaced"] if fields else []
    for note in *sizes.notes, *warnings, *deinterlacing:
        typer.echo(f"{note}.", err=True)
    announce(model, [(passes.window, (header.height, header.width))], Pieces(window=None))
    arriving, sources = tap(fields.undone_rgb(source.frames()) if fields else source.frames())
    frames = sizes.resized(
        live(
            network,
            arriving,
            passes,
            device=model.device,
            size=sizes.asked,
            speed=model.speed,
            restarts=(window, overlap) if restarts(network) else None,
            by_scene=options.cuts == "auto",
        )
    )
    try:
        _write(model, finish.frames(frames, sources), header, source.matrix)
    except TooLarge as error:
        raise VSRError(
            f"{passes.window} frames of {header.width}x{header.height} do not fit into memory: "
            "choose a smaller --window, if the network has one, or another --device."
        ) from error
    if source.fault:
        raise source.fault


def restore_file(model: Model, source: Path, options: FileOptions) -> None:
    """Restore one clip as for a file, and write it to standard output.

    Raises:
        VSRError: SRC cannot be restored, or has several clips or transparency.
        SystemExit: the reader of standard output has closed the pipe.
    """
    from pipelines.clips.cuts import Cuts
    from pipelines.tools.footage.estimate import announce
    from pipelines.tools.footage.inputs import open_lr
    from pipelines.tools.footage.piping import stream_format
    from pipelines.tools.footage.restore_command import parse_fps
    from pipelines.tools.footage.restorer import Restorer

    _check_pipe(sys.stdout, "output")
    restorer = Restorer(model, options)
    fps = parse_fps(options.fps)
    clip, *others = open_lr(source, None, options, fps, not model.network.priors).values()
    if others:
        raise VSRError(
            f"a stream holds one clip, and {source} has more: give one, e.g. {clip.path}."
        )
    sizes = restorer.sizes(clip, (2, 2) if clip.info else (1, 1))
    header, matrix, notes = stream_format(clip, sizes.written, fps)
    for note in *sizes.notes, *notes:
        log.info(f"{note}.")
    announce(model, [(clip.count, clip.size)], restorer.divider.asked)
    _write(model, restorer.frames(clip, sizes, Cuts(), log.info), header, matrix)


def _fields_of(header: Header, order: str | None) -> Fields | None:
    """How to deinterlace a stream. Its header decides, because its frames are not here yet.

    Args:
        order: see `FileOptions.field_order`.
    """
    from pipelines.clips.video.fields import Fields

    if order is None or not header.interlaced or min(header.height, header.width) < 4:
        return None
    return Fields("bff" if header.is_bottom_field_first else "tff")


def _check_pipe(stream: TextIO | None, name: str) -> None:
    if stream is None or stream.isatty():
        raise VSRError(
            f"standard {name} is a terminal: use a pipe, e.g. "
            "`ffmpeg … | vsr restore - - | ffmpeg …`."
        )


def _write(model: Model, frames: Iterable[np.ndarray], header: Header, matrix: str) -> None:
    """Write restored frames to standard output with their source's header, and report the speed."""
    from pipelines.clips import video

    start_time = time.monotonic()
    try:
        like = header.faster(model.network.time_scale)
        count = video.write_stream(frames, sys.stdout.buffer, like, "standard output", matrix)  # type: ignore[arg-type]
    except BrokenPipeError:
        # Otherwise the interpreter would try to write the rest of the buffer when it exits.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        raise SystemExit(BROKEN_PIPE) from None
    seconds = time.monotonic() - start_time
    typer.echo(
        f"{model.network.name}: {count} frames in {seconds:.1f} s, {count / seconds:.1f} per second",
        err=True,
    )


class _Interruptible(io.FileIO):
    """A file whose reads poll for data, so that signals such as Ctrl-C are handled promptly.

    A plain read would miss a signal that came just before it, until data arrives.
    """

    def readinto(self, buffer: WriteableBuffer) -> int:
        while POSIX and not select.select([self], [], [], 0.2)[0]:  # Windows polls only sockets
            pass
        return super().readinto(buffer)


def _delay(passes: Lookahead, fps: Fraction | None) -> str:
    """Describe a stream's latency in words: in frames, and in seconds if `fps` is known."""
    if not passes.first:
        return "no delay: each frame is restored as it arrives"

    def duration(frames: int) -> str:
        return f"{frames} frames ({float(frames / fps):.3g} s)" if fps else f"{frames} frames"

    return (
        f"delay {duration(passes.delay)}, first frame after {duration(passes.first)}, plus the "
        "time to restore them"
    )
