"""Chooses the network interface and the GPU with which a training's workers talk to each other.

Workers that share one machine stay on 127.0.0.1, where PyTorch's rendezvous store would listen on
all interfaces. Workers on several hosts use the interface by which Ray reaches them. Gloo would use
the address of the host's name, which is 127.0.1.1 on Debian and Ubuntu.
"""

from __future__ import annotations

import os
import socket
import sys
from functools import partial
from typing import Any

import psutil
from ray.train.torch import TorchConfig, config, get_device
from ray.util import get_node_ip_address
from torch import distributed
from torch.distributed import TCPStore

from pipelines.support.patching import replaced

_HOST = "127.0.0.1"
_stores: list[TCPStore] = []
"""Keeps the server alive in the worker of rank 0."""
_join = config._setup_torch_process_group


class LoopbackConfig(TorchConfig):
    """A `TorchConfig` that opens ports to the network only for workers on several machines."""

    @property
    def backend_cls(self) -> type:
        return _Backend


class _Backend(config._TorchBackend):
    def on_start(self, worker_group: Any, backend_config: TorchConfig) -> None:  # type: ignore[override]
        with replaced(config, "_setup_torch_process_group", _join_on_own_gpu):
            self._connect(worker_group, backend_config)

    def _connect(self, worker_group: Any, backend_config: TorchConfig) -> None:
        if len(set(worker_group.execute(get_node_ip_address))) > 1:
            worker_group.execute(_use_node_interface)
            return super().on_start(worker_group, backend_config)
        worker_group.execute(_use_loopback)
        with replaced(config, "get_address_and_port", _listen):
            super().on_start(worker_group, backend_config)


def _join_on_own_gpu(backend: str, world_size: int, **options: Any) -> None:
    """Join the process group as Ray does, but bind it to the GPU that Ray has given this worker.

    NCCL would take the GPU whose index is `LOCAL_RANK`, which may be another worker's. A single
    worker sees only its own GPU, and saves the seconds that binding takes.
    """
    device = get_device() if backend == "nccl" and world_size > 1 else None
    initialise = partial(distributed.init_process_group, device_id=device)
    with replaced(distributed, "init_process_group", initialise):
        _join(backend=backend, world_size=world_size, **options)


def _use_node_interface() -> None:
    # NCCL skips loopback by itself, and may know a faster interface.
    address = get_node_ip_address()
    for interface, entries in psutil.net_if_addrs().items():
        if any(entry.address == address for entry in entries):
            os.environ.setdefault("GLOO_SOCKET_IFNAME", interface)


def _use_loopback() -> None:
    for variable in ("GLOO_SOCKET_IFNAME", "NCCL_SOCKET_IFNAME"):
        os.environ.setdefault(variable, "lo0" if sys.platform == "darwin" else "lo")


def _listen() -> tuple[str, int]:
    """Start PyTorch's rendezvous store on 127.0.0.1, and return its host and port.

    `init_process_group` then uses this server, instead of starting one on all interfaces.
    """
    listener = socket.create_server((_HOST, 0))
    port = listener.getsockname()[1]
    _stores.append(
        TCPStore(_HOST, port, is_master=True, multi_tenant=True, master_listen_fd=listener.detach())
    )
    return _HOST, port
