# For `ray job submit --runtime-env` on a cluster that has only Ray. Replace URL and RELEASE.
uv:
  packages:
    - vsr @ git+URL # this project's repository
    - ray==RELEASE # the cluster's
  uv_pip_install_options: [] # Ray's default would turn uv's cache off
config:
  setup_timeout_seconds: 1800
