# The study `rivals`, with the options of the authors' test scripts. Their checkpoints contain SPyNet, so none is loaded first.
vrt:
  published:
    network: {class: "networks/VRT/models/network_vrt.py:VRT", scale: 4, takes: clip, frames: 4, pad_to: 64, tiles: {size: [40, 128], overlap: [2, 20]}}
    options: {upscale: 4, img_size: [16, 64, 64], window_size: [8, 8, 8], depths: [8, 8, 8, 8, 8, 8, 8, 4, 4, 4, 4, 4, 4], indep_reconsts: [11, 12],
              embed_dims: [120, 120, 120, 120, 120, 120, 120, 180, 180, 180, 180, 180, 180], num_heads: [6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6, 6],
              pa_frames: 6, deformable_groups: 24}
psrt:
  published:
    network: {class: "networks/RethinkVSRAlignment/archs/psrt_recurrent_arch.py:BasicRecurrentSwin", scale: 4, takes: clip, frames: 2}
    options: {mid_channels: 64, embed_dim: 120, depths: [6, 6, 6], num_heads: [6, 6, 6], window_size: [3, 8, 8], num_frames: 3, cpu_cache_length: 100, spynet_path: null}
iart:
  published:
    network: {class: "networks/IART/archs/iart_arch.py:IART", scale: 4, takes: clip, frames: 2}
    options: {mid_channels: 64, embed_dim: 120, depths: [6, 6, 6], num_heads: [6, 6, 6], window_size: [3, 8, 8], num_frames: 3, cpu_cache_length: 100, spynet_path: null}
mia_vsr:
  published:
    network: {class: "networks/MIA-VSR/archs/mia_vsr_arch.py:MIAVSR", scale: 4, takes: clip, frames: 2}
    options: {mid_channels: 64, embed_dim: 120, depths: [6, 6, 6, 6], num_heads: [6, 6, 6, 6], window_size: [3, 8, 8], num_frames: 3, cpu_cache_length: 100,
              use_mask: true, spynet_path: null}
realviformer:
  published:
    network: {class: "networks/RealViformer/archs/realviformer_arch.py:RealViformer", scale: 4, takes: clip, frames: 2, pad_to: 4}
    options: {num_feat: 48, num_blocks: [2, 3, 4, 1], spynet_path: null, heads: [1, 2, 4], ffn_expansion_factor: 2.66, merge_head: 2, bias: false,
              LayerNorm_type: BiasFree, ch_compress: true, squeeze_factor: [4, 4, 4], masked: true}
nanovsr:
  published:    # its authors merge its branches before they count and time it, so their costs are lower
    network: {class: "networks/nanovsr/models/nanovsr.py:NanoVSR", scale: 4, takes: clip}
    options: {num_feat: 48, num_blocks: 12}
