"""The command restore."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from fractions import Fraction
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from pipelines.cli import diffusion, live, networks, resuming
from pipelines.cli.footage import Exclude, Range, Raw, check_apart, check_name, each_clip, reading
from pipelines.support.computing import free_memory, importing_torch, limit_memory, prepare_process
from pipelines.support.errors import VSRError, unknown

if TYPE_CHECKING:
    from pipelines.restoring.sizes import Sizes

UNCHANGED_FRAMES = {"source", "destination", "codec", "crf", "fps", "no_sound", "report", "fast", "exclude"}
"""The parameters of `restore` that no restored frame depends on. `fast` only chooses the precision."""

OF_STREAMS = {"source", "destination", "raw", "matrix", "method", "weights", "scale", "size", "height", "width"}
OF_STREAMS |= {"window", "overlap", "device", "compile_network", "precision", "fast", "channels_last", "prompt"}
"""The parameters of `restore` that apply to streams."""

ADDED = ("masks", "channels_last", "height", "width", "start", "end", "deinterlace", "fields", "levels", "prompt")
"""Parameters that a release lacked. Unless they are given, what it began is resumed."""

TILES = (1024, 512, 256, 128)
"""Sides of the tiles to try where whole frames do not fit into memory."""


def restore(
    context: typer.Context,
    source: Annotated[
        Path,
        typer.Argument(metavar="SRC", help="A video, an image, a folder of frames, or a folder of clips; - for standard input."),
    ],
    destination: Annotated[
        Path, typer.Argument(metavar="DST", help="Where to write; must not exist yet; - for standard output.")
    ],
    method: Annotated[
        str | None, typer.Option(help="The network, e.g. bicubic or basicvsr; by default the one in --weights.")
    ] = None,
    weights: Annotated[
        str | None,
        typer.Option(
            metavar="FILE|NAME",
            help="Its parameters: a file of this project, BasicSR, mmagic or spandrel, or the name of published ones. Without it and --method, a default.",
        ),
    ] = None,
    scale: Annotated[
        float | None,
        typer.Option(help="Any scale factor; by default the network's own, from which others are reached by resizing."),
    ] = None,
    size: Annotated[
        str | None, typer.Option(metavar="HxW", help="Size of the restored frames, height first, instead of --scale.")
    ] = None,
    prior: Annotated[
        str | None,
        typer.Option(help="Masks or flows of params.yaml, for guided networks; by default those that it was trained with."),
    ] = None,
    masks: Annotated[
        str | None,
        typer.Option(help="Instead of --prior: an entry of `masks` in params.yaml, whatever the network was trained with."),
    ] = None,
    adapt: Annotated[
        int | None,
        typer.Option(
            min=0,
            metavar="STEPS",
            help="Adapt the network to every clip for this many steps; by default as in its training.",
        ),
    ] = None,
    protocol: Annotated[
        str | None,
        typer.Option(help="Restore as this protocol requires: whole clips in one pass, also mirrored in time if it says so."),
    ] = None,
    window: Annotated[
        int | None, typer.Option(min=1, help="Frames per pass, 30 by default (star: 80); fewer need less memory.")
    ] = None,
    overlap: Annotated[
        int | None,
        typer.Option(
            min=0,
            help="Frames that neighbouring passes both restore and then drop at the cut; 5 by default, fewer with a short --window.",
        ),
    ] = None,
    tile: Annotated[
        int | None,
        typer.Option(
            min=4,
            help="Side of a tile in pixels, a multiple of 4; by default whole frames, or tiles where those do not fit into memory.",
        ),
    ] = None,
    tile_overlap: Annotated[int, typer.Option(min=0, help="Pixels that a tile drops at each side that has a neighbour.")] = 16,
    device: Annotated[str | None, typer.Option(help="cpu, cuda or mps (Apple); by default the GPU, if there is one.")] = None,
    compile_network: Annotated[
        bool,
        typer.Option("--compile", help="Compile the network first, for a GPU; takes a minute or more, and needs a C++ compiler."),
    ] = False,
    channels_last: Annotated[
        bool,
        typer.Option("--channels-last", help="Keep a pixel's channels together in a GPU's memory; on a CPU they always are."),
    ] = False,
    precision: Annotated[str | None, typer.Option(help="float32 (default), or the less exact tf32 or bfloat16.")] = None,
    fast: Annotated[
        bool, typer.Option("--fast", help="Use bfloat16 where the GPU or processor has fast instructions for it.")
    ] = False,
    raw: Raw = None,
    matrix: Annotated[
        str | None, typer.Option(help="Colour matrix of a stream, bt601 (default) or bt709, or of videos without such a tag.")
    ] = None,
    codec: Annotated[
        str | None,
        typer.Option(help="Codec of a video: h264, hevc, av1, ffv1 or prores; by default h264, or hevc for more than 8 bits."),
    ] = None,
    crf: Annotated[int | None, typer.Option(help="Constant rate factor of the codec; lower is better and larger.")] = None,
    fps: Annotated[
        str | None, typer.Option(help="Frames per second of a video that is made from frames, e.g. 24 or 30000/1001.")
    ] = None,
    no_sound: Annotated[bool, typer.Option("--no-sound", help="Leave out sound.")] = False,
    alpha: Annotated[
        bool | None,
        typer.Option(
            "--alpha/--no-alpha", help="Restore transparency too, as a grey picture, or leave it out; by default it is an error."
        ),
    ] = None,
    cuts: Annotated[
        str,
        typer.Option(
            help="auto: restore each scene separately, so that no state crosses a cut; off: treat the clip as one scene."
        ),
    ] = "auto",
    report: Annotated[
        Path | None,
        typer.Option(metavar="FILE.json", help="Write how the new videos compare with their sources."),
    ] = None,
    exclude: Exclude = None,
    height: Annotated[
        int | None, typer.Option(min=1, max=10**9, help="Height of the restored frames, e.g. 1080; the width follows.")
    ] = None,
    width: Annotated[int | None, typer.Option(min=1, max=10**9, help="Width of the restored frames; the height follows.")] = None,
    start: Annotated[
        str | None,
        typer.Option(
            "--from", metavar="TIME", help="Begin here: 90 or 1:30 in a video, 120f for a frame, or its number in a folder."
        ),
    ] = None,
    end: Annotated[str | None, typer.Option("--to", metavar="TIME", help="End at this time, or with this frame.")] = None,
    deinterlace: Annotated[
        bool, typer.Option("--deinterlace", help="First make progressive frames of interlaced or telecined footage.")
    ] = False,
    fields: Annotated[
        str | None, typer.Option(help="Deinterlace as tff (top field first), bff or telecine, whatever the frames show.")
    ] = None,
    levels: Range = None,
    prompt: diffusion.Prompt = None,
) -> None:
    """Super-resolve footage. A video stays a video in which only the frames change; frames become PNG frames. Space-time networks
    double the frame rate: T frames become 2T - 1, and sound stays in sync.

    Every new video is opened and compared with its source: the time of each frame, sound, colours and everything else. An
    interrupted command resumes when you run it again.

    `vsr restore - -` restores a stream frame by frame as it arrives: YUV4MPEG2 (ffmpeg's -f yuv4mpegpipe) from standard input
    to standard output. Networks that need the whole clip get one --window at a time.
    """
    prepare_process()
    with importing_torch():
        from pipelines.clips import editing, footage
        from pipelines.evaluation import protocols
        from pipelines.restoring import devices, prompting
        from pipelines.restoring.restore import uses_other_frames
        from pipelines.restoring.sizes import Wanted

    device = devices.choose(device)
    speed = replace(_speed(compile_network, precision, fast, device), channels_last=channels_last)
    if device == "cpu":
        limit_memory()
    if protocol is not None and (window, overlap, tile) != (None, None, None):
        raise VSRError("--protocol restores whole clips and frames: leave --window, --overlap and --tile out.")
    wanted, span = Wanted(scale, size, height, width), (editing.position("--from", start), editing.position("--to", end))
    if weights is None and method is None:
        if not live.is_stream(source, destination) and not source.exists():
            footage.open_source(source)  # which says so, before anything is downloaded
        weights = _default_weights()
    checkpoint = None if weights is None else networks.weights_file(weights)
    network = networks.chosen(method, checkpoint)
    prompting.tell(network, prompt)
    window = window or int(getattr(network, "pass_frames", 30))
    overlap = min(5, (window - 1) // 2) if overlap is None else overlap
    if cuts not in ("auto", "off"):
        raise unknown("--cuts", cuts, ("auto", "off"))
    if live.is_stream(source, destination):
        others = [option for option in context.command.params if option.name not in OF_STREAMS]
        if given := [option.opts[0] for option in others if context.params[option.name] not in (option.default, ())]:
            raise VSRError(f"{' and '.join(given)} cannot be applied to a stream: leave them out, or restore a file.")
        return live.restore(network, wanted, raw, matrix or "bt601", window, overlap, device, speed)
    writing = footage.Writing(codec=codec, crf=crf, fps=_rate(fps), silent=no_sound)
    restorer = _Restorer(
        network,
        lambda clip: wanted.of(network, clip.size, footage.side_multiples(destination, clip, writing)),
        networks.guiding(network, checkpoint, prior, device, masks),
        networks.adapting(network, checkpoint, adapt, device),
        window=window if protocol is None else None,
        by_scene=cuts == "auto" and protocol is None and uses_other_frames(network),
        how={
            "overlap": overlap if protocol is None else 0,
            "mirrored": protocol is not None and protocols.get(protocol).mirrored,
            "device": device,
            "tile": tile,
            "tile_overlap": tile_overlap,
            "speed": speed,
        },
    )
    before = resuming.begun_in(destination)
    if report is not None and report.exists() and str(report.resolve()) != before["report"]:
        raise VSRError(f"{report} already exists: choose another name.")
    identity = {name: value for name, value in sorted(context.params.items()) if name not in UNCHANGED_FRAMES}
    for name in ADDED:
        if not identity[name]:
            del identity[name]
    identity |= {"weights": checkpoint and resuming.file_stamp(checkpoint), "device": device, "precision": speed.precision}
    check_name(destination)
    transparency = "refuse" if alpha is None else "keep" if alpha else "drop"
    how = reading("lr", exclude, raw, deep=not network.priors, alpha=transparency, matrix=matrix, range=levels)
    clips = footage.open_source(source, reading=how)
    _check_read(source, clips, raw, matrix, levels)
    check_apart(source, destination)
    for note in dict.fromkeys(note for clip in clips.values() for note in restorer.sizes(clip).notes):
        typer.echo(f"{note}.", err=True)
    clips = {name: _edited(clip, span, fields or ("auto" if deinterlace else None), writing.fps) for name, clip in clips.items()}
    made_from = {name: resuming.made_from(clip, [identity, repr(writing)]) for name, clip in clips.items() if not clip.alone}
    same = frozenset(name for name, digest in made_from.items() if digest == before["made_from"].get(name))
    targets = footage.check_destination(destination, clips, writing, restorer.size, same)
    finished = {name for name in same if targets[name].exists}
    _check_used(targets, fps, codec, crf)
    for name, target in targets.items():
        for note in target.plan.notes if target.plan and name not in finished else ():
            typer.echo(f"{clips[name].path.name}: {note}.", err=True)
    if finished:
        typer.echo(f"{len(finished)} of {len(clips)} clips are already in {destination}.", err=True)
    remaining = {name: clip for name, clip in clips.items() if name not in finished}
    sizes = [(clip.count, clip.size) for clip in remaining.values() for _ in range(1 + clip.transparent)]
    diffusion.announce(network, sizes, restorer.window, restorer.how)
    compared = {name: before["compared"].get(name) for name in finished}
    begun = {"made_from": made_from, "compared": compared, "report": report and str(report.resolve())}

    def work(clip: footage.Footage, progress: Any) -> None:
        compared[clip.name] = restorer.write(clip, destination, writing, identity, progress)
        if not clip.alone:
            resuming.mark(destination, begun)

    with resuming.marked_unfinished(destination, begun):
        try:
            total = sum(network.output_frames(clip.count) for clip in remaining.values())
            each_clip(remaining, destination, work, total)
        finally:
            if report is not None and compared:
                report.parent.mkdir(parents=True, exist_ok=True)
                shown = {name: compared[name] for name in clips if name in compared}
                report.write_text(json.dumps(shown, indent=2, ensure_ascii=False) + "\n")


@dataclass(frozen=True)
class _Restorer:
    """A network and how it restores clips.

    Attributes:
        network: see `networks.chosen`.
        sizes: a function of a clip.
        guided, adapted: functions of a clip, and of a clip and the frames per pass, see `networks`.
        window: frames per pass; None for whole clips.
        by_scene: whether to restore each scene separately.
        how: further arguments of `pipelines.restoring.restore.restore`.
        tiles: the side of the tiles by the size of the LR frames, None for whole frames; filled when the first clip of a size begins.
    """

    network: Any
    sizes: Callable[[Any], Sizes]
    guided: Callable[[Any], tuple[Any, Any]]
    adapted: Callable[[Any, int], Any]
    window: int | None
    by_scene: bool
    how: Mapping[str, Any]
    tiles: dict[tuple[int, int], int | None] = field(default_factory=dict)

    def size(self, clip: Any) -> tuple[int, int]:
        """(height, width) of the restored frames of a clip."""
        return self.sizes(clip).written

    def write(self, clip: Any, destination: Path, writing: Any, identity: Mapping[str, Any], progress: Any) -> dict[str, Any]:
        """Restore a clip to its place in DST; returns how the new clip compares with its source."""
        from pipelines.clips import footage
        from pipelines.restoring import scenes

        cuts = scenes.cuts(clip.frames()) if self.by_scene else []
        if cuts:
            starts = ", ".join(map(str, [0, *cuts]))
            progress.note(f"{clip.path.name}: scenes begin at frames {starts}; each is restored separately.")

        def frames(first: int) -> Iterator[Any]:
            progress.earlier(first)
            return progress.counted(self._frames(clip, cuts, first, progress.note))

        known = {**identity, "cuts": cuts}
        scale = self.network.time_scale
        _, made = footage.write_like(destination, clip, frames, None, writing, self.size(clip), known, progress.note, scale)
        if scale > 1:
            typer.echo(_rate_note(clip, self.network), err=True)
        computed = {"device": self.how["device"], "precision": self.how["speed"].precision}
        return {**made, "cuts": cuts, "tile": self.tiles.get(clip.size, self.how["tile"]), **computed}

    def _frames(self, clip: Any, cuts: list[int], first: int, note: Callable[[str], None]) -> Iterator[Any]:
        """The restored frames of a clip from index `first` on. Where they do not fit into memory, they are restored in smaller and smaller tiles,
        unless the user chose the tiles or a protocol."""
        from pipelines.restoring.restore import TooLarge

        window = self.window or max(clip.count, 1)
        network = self.adapted(clip, window)
        chosen = self.window is None or self.how["tile"] is not None
        if clip.size not in self.tiles:
            self.tiles[clip.size] = self.how["tile"] if chosen else self._tile(network, clip, window)
            if not chosen and (side := self.tiles[clip.size]):
                note(f"whole frames do not fit into memory: restoring tiles of {side} pixels, as with --tile {side}.")
        while True:
            try:
                for frame in self._restored(network, clip, cuts, first, window):
                    first += 1
                    yield frame
                return
            except (TooLarge, MemoryError) as error:
                height, width = clip.size
                side = next((side for side in TILES if side < (self.tiles[clip.size] or max(clip.size))), None)
                if chosen or side is None:
                    raise VSRError(
                        f"{clip.path}: {window} frames of {width}x{height} at once do not fit into memory: "
                        "give a smaller --window or --tile, or another --device."
                    ) from error
            self.tiles[clip.size] = side
            note(f"out of memory: continuing in tiles of {side} pixels, as with --tile {side}.")

    def _tile(self, network: Any, clip: Any, window: int) -> int | None:
        """The side of the tiles for frames that cannot fit into memory; None for others. To find out by restoring large ones could take an hour."""
        import torch

        from pipelines.restoring.measure import TRIAL, memory_per_pixel

        height, width = clip.size
        # The trial takes at most 1 % of a pass, unless the network pads small frames or loads frozen parts in it.
        if height * width < 100 * TRIAL**2 or network.frozen:
            return None
        device = self.how["device"]
        free = torch.cuda.mem_get_info()[0] if device == "cuda" else free_memory()  # Apple's GPU has no memory of its own
        scale = self.sizes(clip).made[0] / height
        pixels = 1.5 * free / max(1, memory_per_pixel(network, min(window, clip.count), scale, device))
        if height * width <= pixels:
            return None
        return next((side for side in TILES if side**2 <= pixels), TILES[-1])

    def _restored(self, network: Any, clip: Any, cuts: list[int], first: int, window: int) -> Iterator[Any]:
        """The frames that a network makes of a clip, from index `first` on."""
        from pipelines.clips import transparency
        from pipelines.restoring import scenes

        how = {**self.how, "tile": self.tiles[clip.size], "window": window, "size": self.sizes(clip).asked, "begin": first}

        def restored(inputs: Iterable[Any], priors: Mapping[str, Iterable[Any]]) -> Iterator[Any]:
            return scenes.restore_scenes(network, inputs, cuts, priors=priors, **how)

        made = restored(*self.guided(clip))
        if clip.transparent:
            made = transparency.join_alpha(made, restored(clip.alphas(), self.guided(clip)[1]))
        return self.sizes(clip).resized(made)


def _default_weights() -> str:
    """The name of the weights to take if the user names no network. Says which and why."""
    from pipelines.weights import default

    name, sentence = default.choose()
    typer.echo(sentence, err=True)
    return name


def _check_read(source: Path, clips: Mapping[str, Any], raw: str | None, matrix: str | None, levels: str | None) -> None:
    """Check that the options for reading videos apply to one of the clips, and say where tags overrule them."""
    from pipelines.clips import video

    videos = [clip for clip in clips.values() if clip.info]
    if raw and not any(clip.info.raw for clip in videos):
        raise VSRError(f"--raw applies only to streams and .yuv files, but SRC is {source}: omit it.")
    if (matrix or levels) and not videos:
        raise VSRError(f"{'--matrix' if matrix else '--range'} applies only to streams and videos, but SRC is {source}: omit it.")
    for clip in videos:
        for note in video.colour_notes(clip.info, matrix, levels) if matrix or levels or clip.info.raw else ():
            typer.echo(f"{clip.path.name}: {note}.", err=True)


def _edited(clip: Any, span: tuple[Any, Any], fields: str | None, fps: Fraction | None) -> Any:
    """A clip after --from, --to and --deinterlace. Says what they did."""
    from pipelines.clips import editing

    if any(span):
        clip, said = editing.part(clip, *span, fps)
        typer.echo(f"{clip.path.name}: {said}.", err=True)
    if fields:
        clip, said = editing.progressive(clip, fields)
        typer.echo(f"{clip.path.name}: {said}.", err=True)
    return clip


def _speed(compile_network: bool, precision: str | None, fast: bool, device: str) -> Any:
    """--compile, --precision and --fast as a `Speed`. Says what --fast chose, and warns of a precision that is slow here."""
    from pipelines.restoring.speed import Speed, check_precision, fastest_precision, is_emulated

    if fast:
        if precision is not None:
            raise VSRError("--fast chooses the precision: leave out either --fast or --precision.")
        precision, reason = fastest_precision(device)
        typer.echo(f"--fast: restoring in {precision}, as {reason}.", err=True)
    speed = Speed(compile_network, "float32" if precision is None else precision)  # type: ignore[arg-type]  # it checks the precision
    check_precision(speed.precision, device)
    if is_emulated(speed, device):
        typer.echo("This device has no instructions for bfloat16: restore faster without --precision.", err=True)
    return speed


def _check_used(targets: Mapping[str, Any], fps: str | None, codec: str | None, crf: int | None) -> None:
    """Check that the options for videos apply to one of the targets."""
    if fps is not None and not any(target.coding for target in targets.values()):
        raise VSRError(
            "--fps is for videos that are made from frames, and there are none: leave it out, or name DST like a video."
        )
    if (codec, crf) != (None, None) and not any(target.coding or target.plan for target in targets.values()):
        raise VSRError("--codec and --crf are for videos, and only frames are written: leave them out, or name DST like a video.")


def _rate(text: str | None) -> Fraction | None:
    """--fps as a fraction."""
    if text is None:
        return None
    try:
        rate = Fraction(text)
    except (ValueError, ZeroDivisionError):
        rate = Fraction(0)
    if rate <= 0:
        raise VSRError(f"--fps is {text}: give frames per second, e.g. 24 or 30000/1001.")
    return rate


def _rate_note(clip: Any, network: Any) -> str:
    """The line about a clip whose frame rate was raised."""
    rate = f", {float(clip.fps):g} per second became {float(clip.fps * network.time_scale):g}" if clip.fps else ""
    sound = ", and its sound stays in sync" if clip.has_audio else ""
    return f"{clip.name}: {clip.count} frames became {network.output_frames(clip.count)}{rate}{sound}"
