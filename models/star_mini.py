"""STAR at a size that can be trained quickly: its denoiser on the latents of a small autoencoder.

Source: Xie et al., "STAR: Spatial-Temporal Augmentation with Text-to-Video Models for Real-World
Video Super-Resolution", arXiv:2501.02976.
"""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from models.autoencoder import Autoencoder
from models.common.base import BASES
from models.common.blocks import pad_to_multiple
from models.common.registry import Network, check_booleans, check_positive, register, unknown_name
from models.common.resize import imresize_to
from models.common.weights import compared
from models.diffusion import chunks, noise
from models.diffusion.colour import adain
from models.diffusion.latent import check_widths
from models.diffusion.star import frequency as loss
from models.diffusion.star import liem as gates
from models.diffusion.star.sampler import HintedSampler
from models.diffusion.star.video_unet import ControlledVideoUNet, UNetConfig

PREDICTIONS = ("velocity", "residual")
HINTS = ("bilinear", "bicubic")
FREQUENCY_LOSSES = (*loss.FORMS, "decoded")


@register("star_mini")
class STARMini(HintedSampler, Network):
    """×4 super-resolution by latent video diffusion.

    Sampling starts from the latents of the upsampled LR clip plus noise, and these latents also
    condition the denoiser.

    The noise schedule is the released one, and sampling uses the stochastic DPM-Solver++(2M). There
    is no text, hence no classifier-free guidance. A clip is restored in chunks, whose noise depends
    only on `seed` and on the chunk length. At the end, the colour statistics of the bicubically
    upscaled frames are transferred to the output. Frames are padded by reflection, whereas the
    release pads with white.

    Args:
        channels: widths of the denoiser's levels, finest first.
        attention: for each level, whether it has Transformers.
        blocks: residual blocks per level.
        head: channels per attention head.
        context: size of the single text embedding, which is zero.
        predicts: the output of the denoiser: "velocity" as published, or "residual", the difference
            between the clean latents and those of the LR clip. It is initially 0, so that even a
            short training improves on the LR clip.
        liem: the local information enhancement module: "none", "released" or "paper".
        frequency: the dynamic frequency loss: "none", "released" (on decoded frames, without
            gradients), "paper" (the paper's formula, on latents) or "decoded" (the same on decoded
            frames, as published; its gradient passes through the decoder).
        vae_channels, vae_layers, latents, base: of the autoencoder, see `Autoencoder`.
        groups: groups of the group normalisations.
        steps: sampling steps.
        first: the time step at which sampling starts.
        chunk, overlap: frames per chunk, and frames dropped from each side where two chunks meet.
        seed: of the noise.
        local: the Transformers that have the gates of `liem`: "both" kinds, or as in the paper's
            Table 3 only the "spatial" or the "temporal" ones.
        hint: how the LR clip is upsampled before it is encoded: "bilinear" as the release does when
            it restores, or "bicubic" as it does when it trains.
        trailing: whether sampling ends one interval before the time step 0, see
            `models.diffusion.noise.steps`.
        aided: whether the denoiser gets two aids for a short training, which the paper does not
            have: its input is a linear estimate of the clean latents instead of the noisy ones (see
            `models.diffusion.noise.linear_residual`), and it has no dropout. Without them, noise
            leaks through a narrow denoiser into the frames.

    Raises:
        ValueError: an option has an invalid value.
    """

    scale = 4
    needs_truth = True
    added_options = {"local": "both", "hint": "bilinear", "trailing": False, "aided": False}

    def __init__(
        self,
        channels: Sequence[int] = (32, 64),
        attention: Sequence[bool] = (False, True),
        blocks: int = 1,
        head: int = 16,
        context: int = 16,
        predicts: str = "residual",
        liem: str = "paper",
        frequency: str = "paper",
        vae_channels: Sequence[int] = (16, 32, 64),
        vae_layers: int = 1,
        latents: int = 8,
        base: str = "bicubic",
        groups: int = 8,
        steps: int = 4,
        first: int = 899,
        chunk: int = 32,
        overlap: int = 8,
        seed: int = 1,
        local: str = "both",
        hint: str = "bilinear",
        trailing: bool = False,
        aided: bool = False,
    ) -> None:
        super().__init__()
        levels = check_widths(self.name, "channels", channels)
        vae_levels = check_widths(self.name, "vae_channels", vae_channels)
        check_positive(
            self.name,
            blocks=blocks,
            head=head,
            context=context,
            vae_layers=vae_layers,
            latents=latents,
            groups=groups,
        )
        check_positive(self.name, steps=steps, first=first, chunk=chunk, overlap=overlap, seed=seed)
        check_booleans(self.name, trailing=trailing, aided=aided)
        for option, value, forms in (
            ("predicts", predicts, PREDICTIONS),
            ("liem", liem, gates.FORMS),
            ("local", local, gates.LOCAL),
            ("frequency", frequency, FREQUENCY_LOSSES),
            ("hint", hint, HINTS),
        ):
            if value not in forms:
                raise ValueError(
                    unknown_name(f"value of {option} of {self.name}", str(value), forms)
                )
        if not len(levels) == len(attention) <= 2:
            raise ValueError(
                f"options 'channels' and 'attention' of {self.name} have {len(levels)} and {len(attention)} levels: give both one or two."
            )
        if first >= noise.LEVELS:
            raise ValueError(
                f"option 'first' of {self.name} is {first}: give a time step below {noise.LEVELS}."
            )
        chunks.check(self.name, chunk, overlap)
        self.predicts, self.frequency, self.steps, self.first, self.seed = (
            predicts,
            frequency,
            steps,
            first,
            seed,
        )
        self.chunk, self.overlap = chunk, overlap
        self.trailing = trailing
        self.aided = aided
        self.upsample_hint = BASES[hint]
        self.schedule = noise.shifted_cosine()
        self.vae = Autoencoder(vae_levels, vae_layers, latents, groups, False, base)
        heads = max(1, levels[0] // head)
        self.denoiser = ControlledVideoUNet(
            UNetConfig(
                latents, levels, attention, blocks, head, heads, context, groups, liem, local
            )
        )
        for layer in self.denoiser.modules():
            if aided and isinstance(layer, nn.Dropout):
                layer.p = 0
        self.register_buffer("text", torch.zeros(1, 1, context))

    @property
    def period(self) -> int:  # type: ignore[override]
        """See `Network`."""
        return self.chunk - 2 * self.overlap

    def forward(self, clip: Tensor) -> Tensor:
        """Restore a clip: (N, T, 3, H, W) RGB in [0, 1] to (N, T, 3, 4H, 4W), clamped to [0, 1].

        Raises:
            ValueError: frames are too small to be padded.
        """
        size = (4 * clip.shape[-2], 4 * clip.shape[-1])
        restored = []
        for part, keep in chunks.chunks(clip.shape[1], self.chunk, self.overlap):
            hint = self.vae.encode(self._upsample(clip[:, part]).flatten(0, 1))[0].unflatten(
                0, clip[:, part].shape[:2]
            )
            latents = self.sample(hint)[:, keep]
            frames = self.vae.decode(latents.flatten(0, 1))[..., : size[0], : size[1]].unflatten(
                0, latents.shape[:2]
            )
            lr = clip[:, part][:, keep]
            bicubic = imresize_to(lr.flatten(0, 1), size).unflatten(0, lr.shape[:2])
            restored.append(adain(frames, bicubic).clamp(0, 1))
        return torch.cat(restored, dim=1)

    def learn(self, clip: Tensor, *, truth: Tensor) -> dict[str, Tensor]:  # type: ignore[override]
        """The forward pass in training; see `Network`.

        Returns the mean squared error of what the denoiser predicts, as `velocity` or `residual`.
        With a frequency loss it also returns `frequency`, whose weight falls from 1 without noise
        to 0 for pure noise (Sec. 3.3).

        Args:
            clip: see `forward`.
            truth: (N, T, 3, 4H, 4W), the HR clip.
        """
        with torch.no_grad():
            latents, hint = (
                self.vae.encode(part.flatten(0, 1))[0].unflatten(0, part.shape[:2])
                for part in (pad_to_multiple(truth, self._multiple), self._upsample(clip))
            )
        return self.denoise(latents, hint)[1]

    def compared(self, latents: Tensor) -> Tensor:
        if self.frequency == "paper":
            return latents
        with torch.set_grad_enabled(torch.is_grad_enabled() and self.frequency == "decoded"):
            return self.vae.decode(latents.flatten(0, 1)).unflatten(0, latents.shape[:2])

    @property
    def _multiple(self) -> int:
        """The number to whose multiples frames are padded at the output resolution.

        The latents and all levels of the denoiser then have whole sizes.
        """
        return self.vae.reduction * 2**self.denoiser.halvings

    def _upsample(self, clip: Tensor) -> Tensor:
        """Upsample a clip to the output resolution and pad it."""
        size = (4 * clip.shape[-2], 4 * clip.shape[-1])
        frames = self.upsample_hint(clip.flatten(0, 1), size)
        return pad_to_multiple(frames.unflatten(0, clip.shape[:2]), self._multiple)


WEIGHTS = compared(
    "star_mini_compared",
    "5a53543f1c54205a1eeac82f5e39e606f92262d25e84a816d6be60e9642293a1",
    options={
        "aided": True,
        "attention": [False, False],
        "channels": [12, 12],
        "frequency": "decoded",
        "groups": 4,
        "head": 12,
        "hint": "bicubic",
        "steps": 2,
        "trailing": True,
        "vae_channels": [8, 8, 16],
    },
)
WEIGHTS |= compared(
    "star_mini_compared_v2",
    "703b3aa0bc509eb1fcc0a0d154045ae400fdb8a4c9f4982ac52f59eb816def86",
    options=WEIGHTS["star_mini_compared"].options,
)
