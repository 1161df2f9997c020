"""The test's container runtime: its configuration and its command-line client."""

import ipaddress
import json
import subprocess
from pathlib import Path

# /run is private to the test's mount namespace.
SOCKET = Path("/run/dnc-containerd.sock")


def configure(directory: Path, bridge: str) -> Path:
    """Writes the configuration of containerd and of the pod network. Returns the path of containerd's file."""
    subnet = ipaddress.ip_interface(f"{bridge}/16").network
    addresses = {"type": "host-local", "subnet": str(subnet), "gateway": bridge, "routes": [{"dst": "0.0.0.0/0"}]}
    plugin = {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True, "ipam": addresses}
    (directory / "cni").mkdir()
    (directory / "cni" / "pods.conflist").write_text(json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": [plugin]}))
    config = directory / "containerd.toml"
    config.write_text(f"""
        version = 2
        root = "{directory}/containerd"
        disabled_plugins = ["io.containerd.internal.v1.opt"]
        [grpc]
        address = "{SOCKET}"
        [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "pause:test"
        # Lowering an OOM score needs CAP_SYS_RESOURCE, which CI machines may lack.
        restrict_oom_score_adj = true
        [plugins."io.containerd.grpc.v1.cri".cni]
        bin_dir = "/usr/lib/cni"
        conf_dir = "{directory}/cni"
    """)
    return config


def ctr(*arguments: str) -> None:
    subprocess.run(["ctr", f"--address={SOCKET}", "--namespace=k8s.io", *arguments], check=True, stdout=subprocess.DEVNULL, timeout=300)
