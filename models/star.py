"""STAR: ×4 super-resolution by a text-to-video diffusion model.

Parameter names match the published checkpoints.

Source: Xie et al., "STAR: Spatial-Temporal Augmentation with Text-to-Video Models for Real-World
Video Super-Resolution", arXiv:2501.02976. The pretrained weights (`light_deg.pt` and
`heavy_deg.pt`; MIT, the licence of I2VGen-XL) are those of the denoiser. The autoencoder of Stable
Video Diffusion and the text encoder of OpenCLIP are frozen parts.

Differences from the release:

- The release's LIEM is one factor per pixel, before a normalisation that divides by it again. That
  is kept; `liem: paper` applies the factor after the normalisation.
- The release's frequency loss has no gradient, splits by magnitude and takes all frames. Here it
  has a gradient, splits at a quarter of the highest frequency and takes three neighbouring frames.
- The release trains on OpenVid-1M, with a caption for each clip. Here any corpus serves, with
  captions or one prompt, and in crops of 512 pixels.
- The release samples a long clip at once. Here it is sampled in passes of 80 frames, between which
  details change.
- The release's last chunk has up to 40 frames. Here it has 32 and starts earlier.
- The release runs in float16 with the noise of a Brownian tree. Here it runs in float32 or
  bfloat16, with other random numbers.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from functools import partial

import torch
from torch import Tensor
from torch.nn import functional as F

from models.common.base import bilinear
from models.common.frozen import Frozen
from models.common.registry import Network, Options, check_positive, register, unknown_name
from models.common.repeats import alike
from models.diffusion import chunks, noise
from models.diffusion.colour import adain
from models.diffusion.latent import check_widths
from models.diffusion.prompted import Prompted
from models.diffusion.star import frequency as loss
from models.diffusion.star import guided_sampling, star_release
from models.diffusion.star import liem as gates
from models.diffusion.star.temporal_vae import GROUP, TemporalAutoencoder
from models.diffusion.star.text import embed
from models.diffusion.star.video_unet import ControlledVideoUNet, UNetConfig

LEARNS = ("all", "control")

WITHOUT_PROMPT = 0.5
"""The share of training clips whose prompt is dropped."""

_KEPT_EMBEDDINGS = 64
"""A limit, because every clip may have its own caption."""


@register("star")
class STAR(ControlledVideoUNet, Network, Prompted):
    """Restores a clip by sampling from the noisy latents of its upsampled frames.

    These latents also condition the denoiser.

    The latents of the whole clip are sampled together: in every step the denoiser sees them in
    overlapping chunks. Frames are decoded three at a time, and get the colour statistics of the LR
    frames.

    Args:
        channels: widths of the levels, finest first.
        attention: for each level, whether it has Transformers.
        blocks: residual blocks per level.
        head: channels per attention head.
        first_heads: heads of the first temporal Transformer.
        context: size of the text embeddings.
        latents: latent channels.
        groups: groups of the group normalisations.
        liem: the local information enhancement module: "none", "released" or "paper".
        learns: "all" parameters, or as published only those of the "control" branch and the gates.
        frequency: the dynamic frequency loss: "none", "released" (without gradients), "paper", or
            the paper's ablations "unseparated" and "inverse".
        steps: "fast", the release's 14 sampling steps, or a number of evenly spaced ones.
        guidance: strength of the classifier-free guidance; 1 for none, which halves the time.
        canvas: (H, W) in output pixels. Smaller frames are put in the middle of a white frame of
            this size.
        chunk, overlap: frames per chunk, and frames dropped from each side where two chunks meet.
        tile: the autoencoder takes larger frames in tiles of at most this side, in output pixels.
        seed: of the noise.
        local: the Transformers that have the gates of `liem`: "both" kinds, or as in the paper's
            Table 3 only the "spatial" or the "temporal" ones.

    Raises:
        ValueError: an option has an invalid value.
    """

    scale = 4
    needs_truth = True
    added_options = {"local": "both"}
    adjustable = (
        "learns",
        "frequency",
        "steps",
        "guidance",
        "canvas",
        "chunk",
        "overlap",
        "tile",
        "seed",
    )

    def __init__(
        self,
        channels: Sequence[int] = (320, 640, 1280, 1280),
        attention: Sequence[bool] = (True, True, True, False),
        blocks: int = 2,
        head: int = 64,
        first_heads: int = 8,
        context: int = 1024,
        latents: int = 4,
        groups: int = 32,
        liem: str = "released",
        learns: str = "all",
        frequency: str = "paper",
        steps: int | str = guided_sampling.FAST,
        guidance: float = 7.5,
        canvas: Sequence[int] = (720, 1280),
        chunk: int = 32,
        overlap: int = 8,
        tile: int = 1280,
        seed: int = 666,
        local: str = "both",
    ) -> None:
        levels = check_widths(self.name, "channels", channels)
        check_positive(
            self.name,
            blocks=blocks,
            head=head,
            first_heads=first_heads,
            context=context,
            latents=latents,
            groups=groups,
        )
        check_positive(self.name, chunk=chunk, overlap=overlap, tile=tile, seed=seed)
        for option, value, forms in (
            ("liem", liem, gates.FORMS),
            ("local", local, gates.LOCAL),
            ("learns", learns, LEARNS),
            ("frequency", frequency, (*loss.FORMS, *loss.ABLATIONS)),
        ):
            if value not in forms:
                raise ValueError(
                    unknown_name(f"value of {option} of {self.name}", str(value), forms)
                )
        if steps != guided_sampling.FAST and not (
            type(steps) is int and 0 < steps < guided_sampling.FIRST
        ):
            raise ValueError(
                f"option 'steps' of {self.name} is {steps!r}: give fast, or a positive integer below {guided_sampling.FIRST}."
            )
        if type(guidance) not in (int, float) or not 1 <= guidance < math.inf:
            raise ValueError(
                f"option 'guidance' of {self.name} is {guidance!r}: give a number, at least 1."
            )
        if len(check_widths(self.name, "canvas", canvas)) != 2:
            raise ValueError(
                f"option 'canvas' of {self.name} is {canvas!r}: give a height and a width."
            )
        chunks.check(self.name, chunk, overlap)
        super().__init__(
            UNetConfig(
                latents, levels, attention, blocks, head, first_heads, context, groups, liem, local
            )
        )
        self.latents, self.frequency, self.steps, self.guidance, self.canvas = (
            latents,
            frequency,
            steps,
            guidance,
            canvas,
        )
        self.chunk, self.overlap, self.tile, self.seed = chunk, overlap, tile, seed
        self.schedule = noise.shifted_cosine()
        self.frozen = {part: star_release.Part(part) for part in star_release.SOURCES}
        self._embedded: dict[tuple[object, ...], Tensor] = {}
        if learns == "control":
            for name, parameter in self.named_parameters():
                parameter.requires_grad_(
                    name.startswith("VideoControlNet.") or star_release.is_gate(name)
                )

    @property
    def period(self) -> int:  # type: ignore[override]
        """See `Network`."""
        return self.chunk - 2 * self.overlap

    @property
    def pass_frames(self) -> int:
        """Frames per pass for footage: four chunks.

        Details change where two passes meet, since they share no latents.
        """
        return self.chunk + 3 * self.period

    def forward(
        self,
        noisy: Tensor,
        hint: Tensor | None = None,
        times: Tensor | None = None,
        text: Tensor | None = None,
    ) -> Tensor:
        """Given only the LR clip, run `restore`; given all four arguments, only the denoiser.

        For the latter, see `ControlledVideoUNet.predict`.
        """
        if hint is None and times is None and text is None:
            return self.restore(noisy)
        if hint is None or times is None or text is None:
            raise TypeError(f"{self.name} takes a clip, or all of noisy, hint, times and text.")
        return self.predict(noisy, hint, times, text)

    def restore(self, clip: Tensor) -> Tensor:
        """Restore a clip that shows what `prompt` says.

        Takes (N, T, 3, H, W) RGB in [0, 1], and returns (N, T, 3, 4H, 4W), clamped to [0, 1].

        Raises:
            ValueError: a frozen part does not fit, or cannot be read.
        """
        size = height, width = 4 * clip.shape[-2], 4 * clip.shape[-1]
        vae = self._autoencoder(clip, self.tile)
        left, _, top, _ = padding = self._padding(size, self.canvas, vae.reduction)
        generator = torch.Generator().manual_seed(self.seed)

        def draw(like: Tensor) -> Tensor:
            return noise.draw((1, *like.shape[1:]), like, generator)

        hint = self._encode(vae, clip, partial(bilinear, size=size), padding, draw)
        latents = self.sample(hint, generator)
        restored = clip.new_empty(*clip.shape[:3], *size)
        for first in alike(range(0, clip.shape[1], GROUP)):
            group = slice(first, first + GROUP)
            frames = vae.decode(latents[:, group])[..., top : top + height, left : left + width]
            restored[:, group] = adain(frames.clamp(0, 1), clip[:, group]).clamp(0, 1)
        return restored

    def sample(self, hint: Tensor, generator: torch.Generator) -> Tensor:
        """Sample latents (N, T, C, h, w), conditioned on those of the LR clip and on `prompt`.

        `generator` is on the CPU.
        """
        texts = self._embed((f"{self.prompt} {star_release.POSITIVE}", star_release.NEGATIVE), hint)
        wanted, unwanted = texts[:, None].expand(-1, len(hint), -1, -1)

        def velocity(noisy: Tensor, time: int) -> Tensor:
            times = torch.full((len(hint),), time, device=hint.device)
            whole = torch.empty_like(noisy)
            for part, keep in alike(chunks.chunks(hint.shape[1], self.chunk, self.overlap)):
                predict = partial(self.predict, noisy[:, part], hint[:, part], times)
                found = predict(wanted).to(noisy.dtype)
                if self.guidance != 1:
                    found = guided_sampling.guided(
                        found, predict(unwanted).to(noisy.dtype), self.guidance
                    )
                whole[:, part.start + keep.start : part.start + keep.stop] = found[:, keep]
            return whole

        return guided_sampling.sample(
            velocity, hint, self.schedule, guided_sampling.times(self.steps), generator
        )

    def learn(self, clip: Tensor, *, truth: Tensor) -> dict[str, Tensor]:  # type: ignore[override]
        """The forward pass in training; see `Network`.

        Returns `velocity`, the mean squared error of the denoiser. With a frequency loss it also
        returns `frequency`, whose weight falls from 1 without noise to 0 for pure noise (Sec. 3.3).

        The frequency loss is that of three neighbouring frames, drawn at random: the decoder's
        gradients for all frames would take ten times the memory.

        Args:
            clip: see `restore`.
            truth: (N, T, 3, 4H, 4W), the HR clip.
        """
        size = height, width = truth.shape[-2], truth.shape[-1]
        vae = self._autoencoder(clip, None)
        padding = self._padding(size, size, vae.reduction)

        def enlarge(frames: Tensor) -> Tensor:
            return F.interpolate(frames, size, mode="bicubic").clamp(0, 1)

        with torch.no_grad():
            latents = self._encode(vae, truth, lambda frames: frames, padding, torch.randn_like)
            hint = self._encode(vae, clip, enlarge, padding, torch.randn_like)
        times = torch.randint(noise.LEVELS, (len(clip),), device=clip.device)
        # The host chooses among captions, and would have to wait for a draw on the device.
        dropped = (
            torch.rand(len(clip), device="cpu" if self.captions else clip.device) < WITHOUT_PROMPT
        )
        text = self._texts(dropped, hint)
        added = torch.randn_like(latents)
        alpha, sigma = self.schedule.at(times, latents)
        noisy = alpha * latents + sigma * added
        predicted = self.predict(noisy, hint, times, text, self.recomputes).float()
        losses = {"velocity": F.mse_loss(predicted, alpha * added - sigma * latents)}
        if self.frequency != "none":
            first = torch.randint(max(1, clip.shape[1] - GROUP + 1), (), device=clip.device)
            group = first + torch.arange(min(GROUP, clip.shape[1]), device=clip.device)
            level = times / (noise.LEVELS - 1)
            with torch.set_grad_enabled(torch.is_grad_enabled() and self.frequency != "released"):
                frames = vae.decode((alpha * noisy - sigma * predicted)[:, group])[
                    ..., :height, :width
                ]
            frequency = loss.dynamic_frequency(
                2 * frames - 1, 2 * truth[:, group] - 1, level, self.frequency
            )
            losses["frequency"] = ((1 - level) * frequency).mean()
        return losses

    def attach(self, parts: Mapping[str, Frozen]) -> None:
        """See `Network`."""
        for name in (name for name in self.frozen if name in parts):
            star_release.check_part(parts[name], self.latents, self._context)
        super().attach(parts)

    def build(self, state: Mapping[str, Tensor]) -> Mapping[str, Tensor]:
        """See `Network`. Also takes VEnhancer's parameters, from which STAR's training starts."""
        return star_release.from_venhancer(state, self.state_dict())

    def inherits(self, name: str) -> bool:
        """Whether to copy a parameter of an initial checkpoint.

        All are copied but the gates that the options `liem` and `local` leave out. VEnhancer is
        loaded with all gates.
        """
        return not star_release.is_gate(name) or name in self.state_dict()

    @staticmethod
    def options_of(state: Mapping[str, Tensor]) -> Options | None:
        return star_release.options_of(state)

    def _autoencoder(self, like: Tensor, tile: int | None) -> TemporalAutoencoder:
        """The autoencoder on the device of `like`.

        All parts are checked first: the default ones fit only the published sizes.
        """
        for part in self.frozen.values():
            star_release.check_part(part, self.latents, self._context)
        return TemporalAutoencoder(self.frozen["vae"].module(like), tile, self.recomputes)

    def _texts(self, dropped: Tensor, like: Tensor) -> Tensor:
        """Embed the texts of a training's batch, its `captions` or else `prompt`.

        Returns (N, tokens, size). The clips that are `dropped`, (N,) bool, get the empty
        text.
        """
        if not self.captions:
            return self._embed((self.prompt, ""), like)[dropped.long()]
        drops = dropped.tolist()
        texts = ["" if drop else text for text, drop in zip(self.captions, drops, strict=True)]
        # Every step has new texts, so the encoder stays in memory and its results do not.
        return embed(self.frozen["tokenizer"], self.frozen["text_encoder"], texts, like, keep=True)

    def _embed(self, texts: tuple[str, ...], like: Tensor) -> Tensor:
        """Embed texts as (len(texts), tokens, size).

        The latest embeddings are kept, so that the text encoder need not stay in memory.
        """
        tokenizer, encoder = self.frozen["tokenizer"], self.frozen["text_encoder"]
        kind = like.device.type
        reduced = torch.amp.is_autocast_available(kind) and torch.is_autocast_enabled(kind)
        key = texts, tokenizer.source, encoder.source, like.device, like.dtype, reduced
        if key not in self._embedded:
            if len(self._embedded) == _KEPT_EMBEDDINGS:
                del self._embedded[next(iter(self._embedded))]
            self._embedded[key] = embed(tokenizer, encoder, texts, like)
        return self._embedded[key]

    def _padding(
        self, size: tuple[int, int], canvas: Sequence[int], reduction: int
    ) -> tuple[int, int, int, int]:
        """Return the pixels to add at the left, right, top and bottom of frames of `size`.

        They fill the canvas, and then reach the next size that the denoiser takes, see
        `ControlledVideoUNet`.
        """
        multiple = reduction * 2**self.halvings

        def around(side: int, least: int, rest: int) -> tuple[int, int]:
            padded = math.ceil((max(side, least, rest) - rest) / multiple) * multiple + rest
            before = max(0, least - side) // 2
            return before, padded - side - before

        return *around(size[1], canvas[1], 0), *around(size[0], canvas[0], 2 * reduction)

    def _encode(
        self,
        vae: TemporalAutoencoder,
        clip: Tensor,
        enlarge: Callable[[Tensor], Tensor],
        padding: tuple[int, int, int, int],
        draw: Callable[[Tensor], Tensor],
    ) -> Tensor:
        """Upscale a clip, pad it with white and encode it to (N, T, C, h, w), frame by frame.

        The latents are a sample of the encoder's distribution, with the standard normal noise that
        `draw` returns for a tensor like them.
        """
        moments: Tensor | None = None
        for index in alike(range(clip.shape[1])):
            found = torch.stack(vae.encode(F.pad(enlarge(clip[:, index]), padding, value=1)))
            if moments is None:
                moments = found.new_empty(2, *clip.shape[:2], *found.shape[2:])
            moments[:, :, index] = found
        assert moments is not None
        mean, deviation = moments
        return mean + deviation * draw(mean)
