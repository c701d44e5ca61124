# Recent networks by their authors' code: VRT, PSRT, IART, MIA-VSR, RealViformer and NanoVSR

corpora:
  reds4: {kind: reds4, source: datasets/REDS4}
  vid4: {kind: vid4, source: datasets/Vid4}
  udm10: {kind: udm10, source: datasets/UDM10}

degradations: [bi_x4, realworld_x4]

baselines:
  bicubic: {method: bicubic, profile: published, prior: none}
  # Put each repository of github.com into networks/ and its checkpoint into weights/, and replace the zeros by what `sha256sum` prints.
  vrt: {method: vrt, profile: published, prior: none,    # JingyunLiang/VRT at 94a5f504eb, CC BY-NC 4.0; needs einops
      weights: weights/002_VRT_videosr_bi_REDS_16frames.pth, sha256: "00000000"}
  psrt: {method: psrt, profile: published, prior: none,    # XPixelGroup/RethinkVSRAlignment at 835fd3f1cd, which states no licence; needs basicsr and CUDA
      weights: weights/PSRT_REDS.pth, sha256: "00000000"}
  iart: {method: iart, profile: published, prior: none,    # kai422/IART at d2f7391784, MIT; needs basicsr and CUDA
      weights: weights/IART_REDS_BI_N16.pth, sha256: "00000000"}
  mia_vsr: {method: mia_vsr, profile: published, prior: none,    # LabShuHangGU/MIA-VSR at 2f1b6ecffe, Apache-2.0; needs basicsr, CUDA, and `torch._six` removed from archs/functions.py
      weights: weights/MIAVSR_REDS_x4.pth, sha256: "00000000"}
  realviformer: {method: realviformer, profile: published, prior: none,    # Yuehan717/RealViformer at bd5f88d05b, MIT; needs einops
      weights: weights/weights.pth, sha256: "00000000"}
  nanovsr: {method: nanovsr, profile: published, prior: none,    # filippawlicki/nanovsr at 25accb68ea, MIT
      weights: weights/nanovsr_644k.pth, sha256: "00000000"}

tests:
  corpora:
    reds4: {split: test, passes: {window: 100, overlap: 10}, protocols: [reds4], metrics: [psnr, ssim]}
    vid4: {split: test, passes: {window: 50, overlap: 10}, protocols: [vid4], metrics: [psnr, ssim]}
    udm10: {split: test, passes: {window: 32, overlap: 5}, protocols: [udm10], metrics: [psnr, ssim, lpips_alex]}
  degradations: [bi_x4, realworld_x4]

cells: named

suites:
  rivals:
    title: Recent networks on REDS4 under BI ×4
    methods: [bicubic, vrt, psrt, iart, mia_vsr, nanovsr]
    corpora: [reds4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  rivals_vid4:
    title: NanoVSR on Vid4 under BI ×4
    methods: [bicubic, nanovsr]
    corpora: [vid4]
    degradations: [bi_x4]
    metrics: [psnr, ssim]
  rivals_realworld:
    title: RealViformer on UDM10
    methods: [bicubic, realviformer]
    corpora: [udm10]
    degradations: [realworld_x4]
    metrics: [lpips_alex, psnr, ssim]
