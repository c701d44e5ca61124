"""Stands in for the script of SeedVR2, SwiftVR, DOVE or FlashVSR, whichever it is named after.

It takes that script's options, and writes its file names, frame counts, sizes and codec, but it
upscales by Lanczos. The sources are, on GitHub:
numz/ComfyUI-SeedVR2_VideoUpscaler `inference_cli.py`; H-oliday/SwiftVR `scripts/inference.py`,
`swiftvr/pipeline.py`, `swiftvr/io.py`; zhengchen1999/DOVE `inference_script.py`;
OpenImagingLab/FlashVSR `examples/WanVSR/infer_flashvsr_full.py`.
"""

import argparse
import sys
from pathlib import Path

import av
import imageio_ffmpeg
from PIL import Image


def read(path):
    if path.is_dir():
        return [Image.open(file).convert("RGB") for file in sorted(path.glob("*.png"))]
    with av.open(str(path)) as container:
        return [frame.to_image() for frame in container.decode(video=0)]


def upscaled(frames, scale):
    return [
        frame.resize((round(frame.width * scale), round(frame.height * scale)), Image.LANCZOS)
        for frame in frames
    ]


def write_frames(frames, folder, name):
    folder.mkdir(parents=True, exist_ok=True)
    for index, frame in enumerate(frames):
        frame.save(folder / name.format(index), compress_level=1)


def write_video(frames, path, **options):
    path.parent.mkdir(parents=True, exist_ok=True)
    writer = imageio_ffmpeg.write_frames(str(path), frames[0].size, **options)
    writer.send(None)
    for frame in frames:
        writer.send(frame.tobytes())
    writer.close()


def parse(values, flags=()):
    parser = argparse.ArgumentParser(allow_abbrev=False)
    for name, (kind, default) in values.items():
        parser.add_argument(name, type=kind, default=default)
    for flag in flags:
        parser.add_argument(flag, action="store_true")
    return parser.parse_args()


def seedvr2():
    given = parse(
        {
            "input": (Path, None),
            "--output": (Path, None),
            "--output_format": (str, "mp4"),
            "--resolution": (int, 1080),
        }
    )
    assert given.input.is_file(), "a folder is a batch of unrelated files"
    frames = read(given.input)
    frames = upscaled(frames, given.resolution / min(frames[0].size))
    name = given.input.stem
    if given.output_format == "png":
        write_frames(frames, given.output / name, name + "_{:05d}.png")
    else:
        write_video(frames, given.output / f"{name}.mp4", codec="mpeg4")


def swiftvr():
    given = parse(
        {
            "--input": (Path, None),
            "--output": (Path, None),
            "--checkpoint": (Path, None),
            "--upscale": (int, 4),
        },
        ["--png"],
    )
    assert given.checkpoint.is_dir()
    frames = read(given.input)
    frames = frames[: (len(frames) - 1) // 4 * 4 + 1]
    frames = upscaled(
        [frame.crop((0, 0, frame.width // 8 * 8, frame.height // 8 * 8)) for frame in frames],
        given.upscale,
    )
    if given.png:
        write_frames(frames, given.output, "{:08d}.png" if given.input.is_dir() else "{:05d}.png")
    else:
        write_video(frames, given.output / f"{given.input.stem}.mp4", codec="libx265")


def dove():
    paths = dict.fromkeys(("--input_dir", "--output_path", "--model_path"), (Path, None))
    given = parse(paths | {"--upscale": (int, 4)}, ["--png_save", "--is_vae_st"])
    assert given.model_path.is_dir()
    for video in given.input_dir.glob("*.mkv"):
        frames = upscaled(read(video), given.upscale)
        if given.png_save:
            write_frames(frames, given.output_path / video.stem, "{:03d}.png")
        else:
            write_video(
                frames, given.output_path / f"{video.stem}.mp4", pix_fmt_out="yuv444p", quality=10
            )


def flashvsr():
    """The real script has its inputs in a list in its code."""
    for video in map(Path, sys.argv[1:]):
        frames = upscaled(read(video), 4)
        frames = frames[: (len(frames) + 3) // 8 * 8 - 3]
        width, height = frames[0].size
        left, top = width % 128 // 2, height % 128 // 2
        frames = [
            frame.crop((left, top, left + width // 128 * 128, top + height // 128 * 128))
            for frame in frames
        ]
        write_video(
            frames, Path("results", f"FlashVSR_Full_{video.stem}_seed0.mp4"), fps=30, quality=6
        )


if __name__ == "__main__":
    scripts = {
        "inference_cli": seedvr2,
        "inference": swiftvr,
        "inference_script": dove,
        "infer_flashvsr_full": flashvsr,
    }
    scripts[Path(sys.argv[0]).stem]()
