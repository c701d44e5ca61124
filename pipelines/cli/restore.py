"""The command restore."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from pipelines.cli import live
from pipelines.cli.degrade_and_export import Exclude, Range, Raw
from pipelines.support.errors import VSRError
from pipelines.support.machine.cpu import importing_torch, limit_memory, prepare_process
from pipelines.tools.footage.options import FileOptions

OF_STREAMS = {
    "source",
    "destination",
    "raw",
    "matrix",
    "method",
    "weights",
    "scale",
    "size",
    "height",
    "width",
}
OF_STREAMS |= {
    "window",
    "overlap",
    "device",
    "compile_network",
    "precision",
    "fast",
    "channels_last",
    "prompt",
    "denoise",
    "strength",
    "cuts",
    "deinterlace",
}
"""The parameters of `restore` that apply to streams."""

OF_WRITTEN_FILES = {"codec", "crf", "report", "cluster"}
"""The parameters of `restore` that do not apply when a file is restored to a stream."""

PANELS = {
    "Network": (
        "--method",
        "--weights",
        "--prior",
        "--adapt",
        "--prompt",
        "--strength",
        "--denoise",
    ),
    "Output size": ("--scale", "--size", "--height", "--width"),
    "Passes and tiles": (
        "--protocol",
        "--window",
        "--overlap",
        "--tile",
        "--tile-overlap",
        "--cuts",
    ),
    "Device and speed": (
        "--device",
        "--compile",
        "--channels-last",
        "--precision",
        "--fast",
        "--cluster",
    ),
    "Input": (
        "--raw",
        "--matrix",
        "--range",
        "--exclude",
        "--from",
        "--to",
        "--deinterlace",
        "--fields",
        "--trust-motion",
    ),
    "Output files": ("--codec", "--crf", "--fps", "--no-sound", "--alpha", "--report"),
}
"""The options of `restore` by their heading in the help."""


def restore(
    context: typer.Context,
    source: Annotated[
        Path,
        typer.Argument(
            metavar="SRC",
            help="A video, an image, a folder of frames, or a folder of clips; - for standard "
            "input.",
        ),
    ],
    destination: Annotated[
        Path,
        typer.Argument(
            metavar="DST", help="Where to write; must not exist yet; - for standard output."
        ),
    ],
    method: Annotated[
        str | None,
        typer.Option(
            help="The network, e.g. bicubic or basicvsr; by default the one in --weights."
        ),
    ] = None,
    weights: Annotated[
        str | None,
        typer.Option(
            metavar="FILE|NAME",
            help="The network's weights: a checkpoint of this project, BasicSR, mmagic or "
            "spandrel, the name of published weights or of an experiment in this workspace, or "
            "models:/vsr@ALIAS in MLflow. If --method is also omitted, default weights are used.",
        ),
    ] = None,
    scale: Annotated[
        float | None,
        typer.Option(
            help="Any scale factor; by default the network's own, from which others are reached by "
            "resizing."
        ),
    ] = None,
    size: Annotated[
        str | None,
        typer.Option(
            metavar="HxW", help="Size of the restored frames, height first, instead of --scale."
        ),
    ] = None,
    prior: Annotated[
        str | None,
        typer.Option(
            help="A prior of params.yaml for a guided network, or several as in `sam,raft`; by "
            "default those that the network was trained with."
        ),
    ] = None,
    adapt: Annotated[
        int | None,
        typer.Option(
            min=0,
            metavar="STEPS",
            help="Adapt the network to every clip for this many steps; by default only if "
            "its profile has an adaptation, and never with shipped weights.",
        ),
    ] = None,
    protocol: Annotated[
        str | None,
        typer.Option(
            help="Restore as this protocol requires: whole clips in one pass, also mirrored in "
            "time if it says so."
        ),
    ] = None,
    window: Annotated[
        int | None,
        typer.Option(
            min=1,
            metavar="FRAMES",
            help="Frames per pass; fewer need less memory. By default the network's own number, "
            "else 30, or up to 100 for recurrent networks if memory allows.",
        ),
    ] = None,
    overlap: Annotated[
        int | None,
        typer.Option(
            min=0,
            metavar="FRAMES",
            help="Frames that neighbouring passes both restore and then drop at the cut; by "
            "default 5 or the network's own number, fewer with a short --window.",
        ),
    ] = None,
    tile: Annotated[
        int | None,
        typer.Option(
            min=4,
            metavar="PIXELS",
            help="Side of a tile in pixels, a multiple of 4; by default whole frames, or tiles "
            "where those do not fit into memory.",
        ),
    ] = None,
    tile_overlap: Annotated[
        int,
        typer.Option(
            min=0,
            metavar="PIXELS",
            help="Pixels that a tile drops at each side that has a neighbour.",
        ),
    ] = 16,
    device: Annotated[
        str | None,
        typer.Option(help="cpu, cuda or mps (Apple); by default the GPU, if there is one."),
    ] = None,
    compile_network: Annotated[
        bool,
        typer.Option(
            "--compile",
            help="Compile the network first, for a GPU; takes a minute or more, and needs a C++ "
            "compiler.",
        ),
    ] = False,
    channels_last: Annotated[
        bool,
        typer.Option(
            "--channels-last",
            help="Keep a pixel's channels together in a GPU's memory; on a CPU they always are.",
        ),
    ] = False,
    precision: Annotated[
        str | None,
        typer.Option(help="float32 (default), or the less exact tf32, float16 or bfloat16."),
    ] = None,
    fast: Annotated[
        bool,
        typer.Option(
            "--fast", help="Use bfloat16 where the GPU or processor has fast instructions for it."
        ),
    ] = False,
    raw: Raw = None,
    matrix: Annotated[
        str | None,
        typer.Option(
            help="Colour matrix of a stream, or of videos without such a tag: bt601, bt709 or "
            "bt2020. By default it is bt709 from 720 lines on, and else bt601."
        ),
    ] = None,
    codec: Annotated[
        str | None,
        typer.Option(
            help="Codec of a video: h264, hevc, av1, ffv1 or prores; by default h264, or hevc for "
            "more than 8 bits."
        ),
    ] = None,
    crf: Annotated[
        int | None,
        typer.Option(help="Constant rate factor of the codec; lower is better and larger."),
    ] = None,
    fps: Annotated[
        str | None,
        typer.Option(
            help="Frames per second of a video that is made from frames, e.g. 24 or 30000/1001."
        ),
    ] = None,
    no_sound: Annotated[bool, typer.Option("--no-sound", help="Leave out audio.")] = False,
    alpha: Annotated[
        bool | None,
        typer.Option(
            "--alpha/--no-alpha",
            help="Restore transparency too, as a grey image, or leave it out; by default it is an "
            "error.",
        ),
    ] = None,
    cuts: Annotated[
        str,
        typer.Option(
            help="auto: restore each scene separately, so that no state crosses a cut; off: treat "
            "the clip as one scene."
        ),
    ] = "auto",
    report: Annotated[
        Path | None,
        typer.Option(
            metavar="FILE.json", help="Write how the new videos compare with their sources."
        ),
    ] = None,
    exclude: Exclude = None,
    height: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=10**9,
            metavar="N",
            help="Height of the restored frames, e.g. 1080; the width follows.",
        ),
    ] = None,
    width: Annotated[
        int | None,
        typer.Option(
            min=1, max=10**9, metavar="N", help="Width of the restored frames; the height follows."
        ),
    ] = None,
    start: Annotated[
        str | None,
        typer.Option(
            "--from",
            metavar="TIME",
            help="Begin here: 90 or 1:30 in a video, 120f for a frame, or a frame number in a "
            "folder.",
        ),
    ] = None,
    end: Annotated[
        str | None,
        typer.Option("--to", metavar="TIME", help="End at this time, or with this frame."),
    ] = None,
    deinterlace: Annotated[
        bool | None,
        typer.Option(
            "--deinterlace/--no-deinterlace",
            help="First make progressive frames of footage that is interlaced or telecined. This "
            "is the default, except with --protocol.",
            show_default=False,
        ),
    ] = None,
    fields: Annotated[
        str | None,
        typer.Option(
            help="Deinterlace as tff (top field first), bff or telecine, whatever the frames show."
        ),
    ] = None,
    trust_motion: Annotated[
        bool,
        typer.Option(
            "--trust-motion",
            help="Take a renderer's motion vectors although they fit the frames in no known "
            "convention, as where a mirror fills the frame.",
        ),
    ] = False,
    levels: Range = None,
    prompt: Annotated[
        str | None,
        typer.Option(metavar="TEXT", help="What the footage shows, in English, for star."),
    ] = None,
    strength: Annotated[
        float | None,
        typer.Option(
            metavar="0…1",
            help="Blend with a plain resize, which keeps the grain: 0 is that resize, 1 the "
            "network.",
        ),
    ] = None,
    denoise: Annotated[
        float | None,
        typer.Option(
            metavar="0…1",
            help="For realesr_general_x4v3: how much noise to remove, by blending its two "
            "networks.",
        ),
    ] = None,
    cluster: Annotated[
        bool,
        typer.Option(
            "--cluster",
            help="Restore with Ray: on the cluster at RAY_ADDRESS, or else on all GPUs or cores of "
            "this machine.",
        ),
    ] = False,
) -> None:
    """Super-resolve a video, an image or folders of frames.

    A video stays a video in which only the frames change; frames become PNG frames. Space-time
    networks double the frame rate: T frames become 2T - 1, and audio stays in sync.

    Every new video is opened and compared with its source: the time of each frame, audio, colours
    and everything else. An interrupted command resumes when you run it again.

    `vsr restore - -` restores a stream frame by frame as it arrives: YUV4MPEG2 (ffmpeg's -f
    yuv4mpegpipe) from standard input to standard output. Networks that need the whole clip get one
    --window at a time. `vsr restore FILE -` writes a clip as such a stream.
    """
    options = FileOptions(
        scale=scale, size=size, height=height, width=width,
        prior=prior, adapt=adapt, protocol=protocol, cuts=cuts, strength=strength,
        window=window, overlap=overlap, tile=tile, tile_overlap=tile_overlap,
        raw=raw, matrix=matrix, levels=levels, alpha=alpha, exclude=exclude,
        start=start, end=end, deinterlace=deinterlace, fields=fields, trust_motion=trust_motion,
        codec=codec, crf=crf, fps=fps, no_sound=no_sound, report=report,
    )  # fmt: skip
    if stream := live.is_stream(source, destination):
        parameters = context.command.params
        if source == live.STREAM:
            file_options = [option for option in parameters if option.name not in OF_STREAMS]
        else:
            file_options = [option for option in parameters if option.name in OF_WRITTEN_FILES]
        if unsupported := [
            option.opts[0]
            for option in file_options
            if context.params[option.name] not in (option.default, ())
        ]:
            raise VSRError(
                f"{' and '.join(unsupported)} cannot be applied to a stream: leave them out, or "
                "restore a file."
            )
    if cluster and device == "mps":
        raise VSRError("--cluster cannot use Apple's GPU: leave out --cluster or --device.")
    prepare_process()
    with importing_torch():
        from pipelines.clips.media import check_exists
        from pipelines.tools.footage.model import load
        from pipelines.tools.footage.restore_command import restore_files

    if source != live.STREAM and (cluster or weights is None and method is None):
        check_exists(source)  # before Ray starts or the default is announced
    loaded = partial(load, weights, method=method, prompt=prompt, denoise=denoise)
    if cluster:
        from pipelines.runtime.ray import ordered
        from pipelines.tools.footage.on_cluster import with_speed

        # This machine's own device computes only priors and adaptation.
        model = loaded(device=None if device == "cuda" else device)
        with ordered.workers(on_cpu=device == "cpu", reuse=True) as workers:
            if device == "cuda" != workers.device:
                raise VSRError(
                    "the Ray cluster has no GPU: leave --device out, or set VSR_GPUS to wait for "
                    "nodes that have one."
                )
            model = with_speed(model, workers, compile_network, precision, fast, channels_last)
            restore_files(model, source, destination, options, workers)
        return
    model = loaded(
        device=device,
        precision=precision,
        fast=fast,
        compiled=compile_network,
        channels_last=channels_last,
    )
    if model.device == "cpu":
        limit_memory()
    if source == live.STREAM:
        live.restore(model, options)
    elif stream:
        live.restore_file(model, source, options)
    else:
        restore_files(model, source, destination, options)
