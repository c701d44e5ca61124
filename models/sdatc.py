"""SDATC: latent diffusion for compressed video.

Source: "Spatial Degradation-Aware and Temporal Consistent Diffusion Model for Compressed Video
Super-Resolution", arXiv:2502.07381, on Stable Diffusion 2.1 (Rombach et al., CVPR 2022) by
diffusers. The authors published no code. Docstrings say where this implementation fills gaps of the
paper.

- All added modules start with no effect. Untrained, the network samples and decodes as Stable
  Diffusion does.
- A copy of the UNet's encoder would have 364 M parameters, but the paper trains 135.1 M in all. The
  control encoder is therefore 320 channels wide and has no attention. The distortion control module
  has SwinIR's 180 channels. The prompts have a quarter of the features' channels, and their
  Transformer block half. Together that is 133.1 M.
- Flow is that of the LR frames. The losses beyond that of the noise, and the number of iterations,
  are not in the paper.
- Sampling starts from pure noise, without guidance by text. The motion error is scaled by the
  variance of the step (Eq. 13), not by its logarithm.
- AdaIN gives the result the colours of the upscaled LR frames last, which also changes PSNR.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import partial

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from models.autoencoder import Autoencoder
from models.common.blocks import pad_to_multiple
from models.common.frozen import Frozen
from models.common.priors import FLOW_CHANNELS, check_prior, pad_flow
from models.common.registry import Network, check_booleans, check_positive, register, unknown_name
from models.common.resize import imresize_to
from models.common.zero_init import zero_init
from models.diffusion import chunks, latent, noise
from models.diffusion.colour import adain
from models.diffusion.control import ControlEncoder
from models.diffusion.latent import Run, check_widths, denoiser, predict_noise
from models.diffusion.sdatc import stable_diffusion
from models.diffusion.sdatc.ablations import CLEANERS, sharpen
from models.diffusion.sdatc.pretrained_vae import PretrainedAutoencoder
from models.diffusion.sdatc.prompts import FORMS, CompressionPrompts
from models.diffusion.sdatc.refining import FeatureWarping, SpatioTemporalAttention
from models.diffusion.sdatc.sampler import GuidedSampler
from models.diffusion.tiling import InTiles

STAGES = ("denoiser", "decoder")
PREDICTIONS = ("noise", "velocity", "residual")
PRETRAINED = ("unet", "vae")
MODULES = ("dcm", "capm", "stam", "cfw")


@register("sdatc")
class SDATC(GuidedSampler, Network):
    """×4 super-resolution of compressed clips by latent diffusion.

    The distortion control module upsamples and cleans the LR frames. The result conditions the
    denoiser, which samples latents from noise. The decoder of the autoencoder also uses
    neighbouring frames and the encoder features of the condition.

    All modules added to Stable Diffusion are initially neutral: before any training, sampling and
    decoding are those of Stable Diffusion. A clip is restored in chunks, whose noise depends only
    on `seed` and on the position within the chunk. At the end, the colour statistics of the
    bicubically upscaled frames are transferred to the output. The prior `flow` is that of the LR
    frames.

    Args:
        stage: the training stage: "denoiser" for the distortion control module and the denoiser,
            "decoder" to add the modules of the decoder.
        predicts: the output of the denoiser: "noise" as published, "velocity" as in Stable
            Diffusion's models for 768 pixels, or "residual", the difference between the clean
            latents and the condition, which is initially 0.
        modules: those of the paper's modules that are used, for its ablations: "dcm" (distortion
            control; without it, bicubically upsampled frames are the condition), "capm" (prompts),
            "stam" (attention over time) and "cfw" (encoder features).
        dcm_channels, dcm_blocks, dcm_layers, dcm_heads, window: of the distortion control module,
            see `DistortionControl`.
        dcm_hidden: width of its layers at the output resolution.
        base: "none" as published, or how frames are upsampled before the outputs of the distortion
            control module and of the decoder are added.
        control_channels, control_multiples: of the control encoder, see `ControlEncoder`.
        channels: widths of the denoiser's levels, finest first.
        attention: for each level, whether it has self-attention and cross-attention to the text.
        layers: residual blocks per level.
        head: channels per attention head.
        context, tokens: size and number of the text embeddings, which are those of the empty
            prompt.
        vae_channels, vae_layers, vae_attention: of the autoencoder, see `Autoencoder`.
        latents: latent channels.
        groups: groups of the group normalisations.
        prompts: prompts of every compression-aware prompt module.
        steps: sampling steps.
        guidance: strength of the guidance by the motion error; 0 disables it.
        fidelity: strength of the encoder features in the decoder; always 1 in training.
        chunk, overlap: frames per chunk, and frames dropped from each side where two chunks meet.
        seed: of the noise.
        pretrained: those of "unet" and "vae" that are frozen parts of a pretrained pipeline, which
            the start of a training supplies. The others are submodules with random initial weights.
        tile: a pretrained autoencoder restores larger frames in tiles of at most this side, in
            output pixels.
        cleaner: what the module "dcm" is (Table IV): the paper's own "dcm", "diffbir" or "tmsa",
            see `models.diffusion.sdatc.ablations`.
        usm: whether the stage "denoiser" learns from ground truth that is sharpened by unsharp
            masking (Table IV).
        prompting: what the module "capm" is (Table V): the paper's own "capm", "softmax" or
            "plain", see `models.diffusion.sdatc.prompts`.
        cfw_growth: width of the layers inside the dense blocks of the module "cfw".
        trailing: whether sampling ends one interval before the time step 0, see
            `models.diffusion.noise.steps`.
        aided: whether the denoiser's input is a linear estimate of the clean latents instead of the
            noisy ones, see `models.diffusion.noise.linear_residual`. This is an aid for a short
            training, which the paper does not have.

    Raises:
        ValueError: an option has an invalid value.
    """

    prompt: Tensor
    scale = 4
    priors = ("flow",)
    needs_truth = True
    adjustable = ("steps", "guidance", "fidelity", "chunk", "overlap", "seed", "tile")
    added_options = {
        "cleaner": "dcm",
        "usm": False,
        "prompting": "capm",
        "cfw_growth": 32,
        "trailing": False,
        "aided": False,
    }

    def __init__(
        self,
        stage: str = "decoder",
        predicts: str = "noise",
        modules: Sequence[str] = MODULES,
        dcm_channels: int = 180,
        dcm_blocks: int = 6,
        dcm_layers: int = 6,
        dcm_heads: int = 6,
        window: int = 8,
        dcm_hidden: int = 64,
        base: str = "none",
        control_channels: int = 320,
        control_multiples: Sequence[int] = (1, 1, 2, 2),
        channels: Sequence[int] = (320, 640, 1280, 1280),
        attention: Sequence[bool] = (True, True, True, False),
        layers: int = 2,
        head: int = 64,
        context: int = 1024,
        tokens: int = 77,
        vae_channels: Sequence[int] = (128, 256, 512, 512),
        vae_layers: int = 2,
        vae_attention: bool = True,
        latents: int = 4,
        groups: int = 32,
        prompts: int = 5,
        steps: int = 50,
        guidance: float = 1.0,
        fidelity: float = 0.75,
        chunk: int = 5,
        overlap: int = 1,
        seed: int = 1,
        pretrained: Sequence[str] = (),
        tile: int = 512,
        cleaner: str = "dcm",
        usm: bool = False,
        prompting: str = "capm",
        cfw_growth: int = 32,
        trailing: bool = False,
        aided: bool = False,
    ) -> None:
        super().__init__()
        self._check_choices(stage, predicts, modules, pretrained)
        check_positive(
            self.name,
            dcm_channels=dcm_channels,
            dcm_blocks=dcm_blocks,
            dcm_layers=dcm_layers,
            dcm_heads=dcm_heads,
            window=window,
            dcm_hidden=dcm_hidden,
            control_channels=control_channels,
            layers=layers,
            head=head,
            context=context,
            tokens=tokens,
            vae_layers=vae_layers,
            latents=latents,
            groups=groups,
            prompts=prompts,
            steps=steps,
            chunk=chunk,
            overlap=overlap,
            seed=seed,
            tile=tile,
            cfw_growth=cfw_growth,
        )
        check_booleans(
            self.name, vae_attention=vae_attention, usm=usm, trailing=trailing, aided=aided
        )
        self._check_ablations(stage, modules, cleaner, usm, prompting)
        levels = check_widths(self.name, "channels", channels)
        vae_levels = check_widths(self.name, "vae_channels", vae_channels)
        multiples = check_widths(self.name, "control_multiples", control_multiples)
        if len(vae_levels) < 2:
            raise ValueError(
                f"option 'vae_channels' of {self.name} has a single level: give at least two."
            )
        if not len(levels) == len(multiples) == len(attention):
            raise ValueError(
                f"options 'channels', 'attention' and 'control_multiples' of {self.name} have different lengths: "
                "give one value per level in each."
            )
        chunks.check(self.name, chunk, overlap)
        self.stage = stage
        self.predicts = predicts
        self.steps = steps
        self.guidance = guidance
        self.fidelity = fidelity
        self.chunk = chunk
        self.overlap = overlap
        self.seed = seed
        self.latents = latents
        self.tile = tile
        self.cleaner = cleaner
        self.usm = usm
        self.prompting = prompting
        self.cfw_growth = cfw_growth
        self.trailing = trailing
        self.aided = aided
        self.schedule = noise.scaled_linear()
        self.dcm = (
            CLEANERS[cleaner](
                self.name, dcm_channels, dcm_blocks, dcm_layers, dcm_heads, window, dcm_hidden, base
            )
            if "dcm" in modules
            else Bicubic()
        )
        blanks = {
            "unet": partial(denoiser, levels, attention, layers, latents, context, head, groups),
            "vae": partial(
                latent.autoencoder, vae_levels, vae_layers, latents, groups, vae_attention
            ),
        }
        self.frozen = {
            part: Frozen(part, blank=blanks[part]) for part in PRETRAINED if part in pretrained
        }
        self.reduction = 2 ** (len(vae_levels) - 1)
        self.vae = (
            PretrainedAutoencoder(self.frozen["vae"])
            if "vae" in pretrained
            else Autoencoder(vae_levels, vae_layers, latents, groups, vae_attention, base)
        )
        if "unet" not in pretrained:
            self.unet = blanks["unet"]()
        if predicts == "residual":
            zero_init(self.unet.conv_out)
        self.control = ControlEncoder(latents, control_channels, multiples, 2, levels, groups)
        self.unet_prompts = self._prompts(levels, prompts, "capm" in modules)
        self.register_buffer("prompt", torch.zeros(1, tokens, context))
        # LR frames are padded so that attention windows, latents and all levels of the denoiser
        # have whole sizes.
        coarsest = self.reduction * 2 ** (len(levels) - 1)
        lr_window = 2 * window if cleaner == "diffbir" else window
        self.multiple = math.lcm(lr_window, coarsest // math.gcd(coarsest, self.scale))
        if stage == "decoder":
            self._add_decoder_modules(modules, vae_levels, vae_layers, prompts, groups)

    def _check_choices(
        self, stage: str, predicts: str, modules: Sequence[str], pretrained: Sequence[str]
    ) -> None:
        """Raise a ValueError if an option names an unknown choice, or two choices conflict."""
        parts = [pretrained] if isinstance(pretrained, str) else pretrained
        for option, values, valid in (
            ("of stage", [stage], STAGES),
            ("of predicts", [predicts], PREDICTIONS),
            ("in modules", modules, MODULES),
            ("in pretrained", parts, PRETRAINED),
        ):
            for value in values:
                if value not in valid:
                    kind = f"value {option} of {self.name}"
                    raise ValueError(unknown_name(kind, str(value), valid))
        if "unet" in pretrained and predicts == "residual":
            raise ValueError(
                f"a pretrained unet predicts no residual: set the option 'predicts' of {self.name} to noise."
            )

    def _check_ablations(
        self, stage: str, modules: Sequence[str], cleaner: str, usm: bool, prompting: str
    ) -> None:
        """Raise a ValueError if a variant is unknown, or would have no effect."""
        for option, value, valid, module in (
            ("cleaner", cleaner, tuple(CLEANERS), "dcm"),
            ("prompting", prompting, FORMS, "capm"),
        ):
            if value not in valid:
                raise ValueError(
                    unknown_name(f"value of {option} of {self.name}", str(value), valid)
                )
            if value != module and module not in modules:
                raise ValueError(
                    f"option {option!r} of {self.name} is a variant of the module {module}: add that to 'modules'."
                )
        if usm and stage != "denoiser":
            raise ValueError(
                f"option 'usm' of {self.name} changes only the training of the denoiser: remove it, or set 'stage' to denoiser."
            )

    def _add_decoder_modules(
        self, modules: Sequence[str], widths: Sequence[int], layers: int, prompts: int, groups: int
    ) -> None:
        """Add what the second stage trains, for a decoder with these widths, finest first."""
        self.vae_prompts = self._prompts(widths, prompts, "capm" in modules)
        blocks = layers + 1 if "stam" in modules else 0
        self.stam = nn.ModuleList(
            nn.ModuleList(SpatioTemporalAttention(width) for _ in range(blocks)) for width in widths
        )
        # At neither the finest nor the coarsest level.
        inner = range(1, max(2, len(widths) - 1)) if "cfw" in modules else ()
        self.cfw = nn.ModuleDict(
            {str(level): FeatureWarping(widths[level], groups, self.cfw_growth) for level in inner}
        )

    def _prompts(self, widths: Sequence[int], prompts: int, used: bool) -> nn.ModuleList:
        return nn.ModuleList(
            CompressionPrompts(width, prompts, 16, self.prompting) if used else nn.Identity()
            for width in widths
        )

    @property
    def period(self) -> int:  # type: ignore[override]
        """See `Network`."""
        return self.chunk - 2 * self.overlap

    def attach(self, parts: Mapping[str, Frozen]) -> None:
        """Attach the parts of a pretrained pipeline; see `Network`.

        With a UNet, the scheduler is checked, and the text encoder embeds the empty prompt. Neither
        is needed again.
        """
        with_unet = ("scheduler", "text_encoder") if "unet" in self.frozen else ()
        for name in (name for name in (*self.frozen, *with_unet) if name in parts):
            for option, value in stable_diffusion.options_of(parts[name]).items():
                if self.options[option] != value:
                    raise ValueError(
                        f"option {option!r} of {self.name} is {self.options[option]!r}, but the pretrained {name} has {value!r}: "
                        "set the option to that, or choose another pipeline."
                    )
        if with_unet and parts.keys() >= {"text_encoder", "tokenizer"}:
            self.prompt.copy_(
                stable_diffusion.empty_prompt(
                    parts["text_encoder"], parts["tokenizer"], self.prompt
                )
            )
        elif with_unet and "unet" in parts and not self.prompt.any():
            raise ValueError(
                f"{self.name} needs the text_encoder and the tokenizer of its unet: start from the whole pipeline."
            )
        super().attach(parts)

    def forward(self, clip: Tensor, *, flow: Tensor | None = None) -> Tensor:
        """Restore a clip.

        Args:
            clip: (N, T, 3, H, W) RGB in [0, 1].
            flow: (N, T, 4, H, W), see `models.common.priors`.

        Returns:
            (N, T, 3, 4H, 4W), clamped to [0, 1].

        Raises:
            ValueError: the flow is missing or does not match the clip, or frames are too small to
                be padded.
        """
        flow = check_prior(self.name, "flow", clip, flow, FLOW_CHANNELS)
        size = (4 * clip.shape[-2], 4 * clip.shape[-1])
        padded, motion = pad_to_multiple(clip, self.multiple), pad_flow(flow, self.multiple)
        restored = []
        for part, keep in chunks.chunks(clip.shape[1], self.chunk, self.overlap):
            frames = self.restore_chunk(padded[:, part], motion[:, part], self.fidelity)[
                :, keep, :, : size[0], : size[1]
            ]
            lr = clip[:, part][:, keep]
            bicubic = imresize_to(lr.flatten(0, 1), size).unflatten(0, lr.shape[:2])
            restored.append(adain(frames, bicubic).clamp(0, 1))
        return torch.cat(restored, dim=1)

    def learn(  # type: ignore[override]
        self,
        clip: Tensor,
        *,
        truth: Tensor,
        flow: Tensor | None = None,
        latents: Tensor | None = None,
    ) -> dict[str, Tensor]:
        """The forward pass in training; see `Network`.

        The stage "denoiser" returns the mean squared error of what the denoiser predicts, under
        that name, and `cleaned`, the condition as frames. The stage "decoder" returns `restored`,
        decoded from the denoiser's latents with a fidelity of 1 and without colour transfer.

        Args:
            clip, flow: see `forward`.
            truth: (N, T, 3, 4H, 4W), the HR clip.
            latents: those of `sample_latents` for the stage "decoder"; without them, they are
                sampled now.
        """
        flow = pad_flow(check_prior(self.name, "flow", clip, flow, FLOW_CHANNELS), self.multiple)
        height, width = truth.shape[-2:]
        clip = pad_to_multiple(clip, self.multiple)
        if self.stage == "decoder":
            return {
                "restored": self.restore_chunk(clip, flow, 1.0, learning=True, latents=latents)[
                    ..., :height, :width
                ]
            }
        run = latent.recomputing if self.recomputes else latent.plainly
        truth = pad_to_multiple(sharpen(truth) if self.usm else truth, 4 * self.multiple)
        with torch.no_grad():
            latents, _ = self.vae.encode(truth.flatten(0, 1))
        # Frame by frame, the backward pass holds the attention maps of only one.
        batches = self._batches(clip, singly=self.recomputes)
        cleaned = torch.cat([run(self.dcm, frames) for frames in batches])
        condition, _ = self.vae.encode(cleaned, run)
        times = torch.randint(noise.LEVELS, (len(clip),), device=clip.device).repeat_interleave(
            clip.shape[1]
        )
        added = torch.randn_like(latents)
        alpha, sigma = self.schedule.at(times, latents)
        predicted = self.predict(alpha * latents + sigma * added, condition, times)
        targets = {
            "noise": added,
            "velocity": alpha * added - sigma * latents,
            "residual": latents - condition,
        }
        error = F.mse_loss(predicted, targets[self.predicts])
        return {
            self.predicts: error,
            "cleaned": cleaned.unflatten(0, clip.shape[:2])[..., :height, :width],
        }

    def restore_chunk(
        self,
        clip: Tensor,
        flow: Tensor,
        fidelity: float,
        learning: bool = False,
        latents: Tensor | None = None,
    ) -> Tensor:
        """Restore one padded chunk, (N, T, 3, h, w) to (N, T, 3, 4h, 4w).

        There is no colour transfer. If `latents` are given, they are not sampled again.
        """
        with torch.set_grad_enabled(torch.is_grad_enabled() and not learning):
            condition, features = self._condition(clip)
            flat = (self.sample(condition, flow) if latents is None else latents).flatten(0, 1)
        right, below = (condition.shape[axis] - flat.shape[axis] for axis in (-1, -2))
        padded = F.pad(flat, (0, right, 0, below), mode="replicate") if right or below else flat
        return self.decode(padded, features, clip.shape[1], fidelity).unflatten(0, clip.shape[:2])

    def sample_latents(self, clip: Tensor, *, flow: Tensor | None = None) -> Tensor:
        """Sample the latents that `forward` decodes for a clip of at most `chunk` frames.

        They can be stored for the stage "decoder".

        Returns:
            (N, T, C, H, W). A latent covers `reduction` output pixels along each side, from the top
            left of the padded frame.
        """
        flow = pad_flow(check_prior(self.name, "flow", clip, flow, FLOW_CHANNELS), self.multiple)
        return self.sample(self._condition(pad_to_multiple(clip, self.multiple))[0], flow)

    def _condition(self, clip: Tensor) -> tuple[Tensor, list[Tensor]]:
        """Clean and encode a padded chunk; return latents (N, T, C, H, W) and encoder features."""
        run = self._run(clip, self.scale)
        batches = self._batches(clip, singly=isinstance(run, InTiles))
        cleaned = torch.cat([self.dcm(frames) for frames in batches])
        condition, features = self.vae.encode(cleaned, run)
        return condition.unflatten(0, clip.shape[:2]), features

    def _batches(self, clip: Tensor, singly: bool) -> Sequence[Tensor]:
        """Split the frames of (N, T, 3, h, w) into the batches that the module "dcm" takes.

        It takes all at once, or `singly` to save memory. TMSA always takes one clip, because it
        compares its frames.
        """
        if self.cleaner == "tmsa":
            return clip.unbind()
        frames = clip.flatten(0, 1)
        return frames.split(1) if singly else [frames]

    def _run(self, like: Tensor, factor: int) -> Run:
        """Choose how to call the autoencoder's blocks, for frames `factor` times `like`'s size."""
        if (
            "vae" in self.frozen
            and not torch.is_grad_enabled()
            and factor * max(like.shape[-2:]) > self.tile
        ):
            return InTiles(self.tile, factor * like.shape[-1], like.device)
        return latent.recomputing if self.recomputes else latent.plainly

    def predict(self, noisy: Tensor, condition: Tensor, times: Tensor) -> Tensor:
        """Run the denoiser on latents and a condition (N, C, h, w), at the time steps (N,)."""
        if self.aided:
            alpha, sigma = self.schedule.at(times, noisy)
            noisy = condition + noise.linear_residual(noisy, condition, alpha, sigma)
        control = self.control(noisy, condition, times)
        context = self.prompt.expand(len(noisy), -1, -1)
        unet = self.frozen["unet"].module(noisy) if "unet" in self.frozen else self.unet
        run = latent.recomputing if self.recomputes else latent.plainly
        return predict_noise(
            unet, noisy, times, context, control, lambda x, level: self.unet_prompts[level](x), run
        )

    def decode(
        self, latents: Tensor, features: list[Tensor], frames: int, fidelity: float
    ) -> Tensor:
        """Decode latents (N * T, C, h, w) to frames.

        `features` are the encoder features of the condition, and `frames` is T.
        """
        run = self._run(latents, self.reduction)
        if self.stage == "denoiser":
            return self.vae.decode(latents, run=run)

        def after_block(x: Tensor, level: int, block: int) -> Tensor:
            return run(self.stam[level][block], x, frames) if len(self.stam[level]) else x  # type: ignore[arg-type, index]

        def after_level(x: Tensor, level: int) -> Tensor:
            x = run(self.vae_prompts[level], x)
            return (
                run(self.cfw[str(level)], x, features[level], fidelity)
                if str(level) in self.cfw
                else x
            )

        return self.vae.decode(latents, after_block, after_level, run)


class Bicubic(nn.Module):
    """Frames (N, 3, h, w), upsampled ×4."""

    def forward(self, frames: Tensor) -> Tensor:
        return imresize_to(frames, (4 * frames.shape[-2], 4 * frames.shape[-1]))
