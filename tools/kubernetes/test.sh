#!/usr/bin/env bash
# Tests the chart on a single-machine Kubernetes from conda-forge (helm/tests/kubernetes). Needs root and micromamba.
#
#   tools/kubernetes/test.sh [PYTEST ARGUMENT...]
#
#   DNC           the binary (default: the output of `make dist`)
#   PREVIOUS      the commit of the release to upgrade from
#   DNC_RELEASED  where tools/released-binary.sh keeps that release's binary
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=tools/image/engine.sh
. tools/image/engine.sh

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
DNC="$(realpath "${DNC:-$target/dist/dnc}")"
version=1.34
prefix="$target/kubernetes-$version"
previous_binary="${DNC_RELEASED:-$HOME/.cache/dnc/released}/${PREVIOUS:?set it to the commit of the release to upgrade from}/dnc"
export DNC KUBERNETES="$prefix/bin"

# What this machine cannot do, it says, and fails: a test that was not run has not passed.
cannot() {
    echo "make test-kubernetes cannot run here: $*" >&2
    exit 1
}
if [ "${1:-}" != apart ]; then
    [ "$(id -u)" -eq 0 ] || cannot "it needs root"
    [ -e /proc/sys/net/bridge ] || modprobe br_netfilter 2>/dev/null || cannot "the kernel has no br_netfilter, which Services need"
    if [ ! -e "$prefix/installed" ]; then
        command -v micromamba >/dev/null || cannot "install micromamba from https://mamba.readthedocs.io"
        echo "installing: Kubernetes $version, Helm 4 and etcd, into $prefix"
        rm -rf "$prefix"
        micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge \
            kubernetes-{server,node,client}="$version" kubernetes-helm=4 etcd
        touch "$prefix/installed"
    fi
    engine_prepare "$target/engine" containerd containernetworking-plugins dnsmasq-base openssl gcc libc6-dev
    tools/python.sh helm/tests/requirements.txt >/dev/null
    tools/released-binary.sh "$PREVIOUS"
    # Removed from here: there, a kubelet that was killed leaves mounts in it.
    work="$(mktemp -d)"
    # rmdir removes only control groups that have no processes.
    trap 'rm -rf "$work"; rmdir /sys/fs/cgroup/{,*/}k8s.io/{*/,} 2>/dev/null || true' EXIT
    engine_apart "$0" apart "$work" "$@"
    exit
fi

work="$2"
shift 2
# Folders that Kubernetes has by name are of this test alone, and end with it.
for directory in /run /var/log /var/lib/kubelet /var/lib/cni; do
    mkdir -p "$directory"
    mount -t tmpfs none "$directory"
done
# What it wants of the whole machine's kernel it is shown, and does not get.
while read -r name value; do
    echo "$value" >"$work/$(basename "$name")"
    mount --bind "$work/$(basename "$name")" "/proc/sys/$name"
done <<'END'
vm/overcommit_memory 1
vm/panic_on_oom 0
kernel/panic 10
kernel/panic_on_oops 1
kernel/keys/root_maxkeys 1000000
kernel/keys/root_maxbytes 25000000
END

# Docker only builds the images. The pods run in a separate containerd.
engine_start "$target/engine" --bridge=none --iptables=false
engine_base "$(sed -n 's/^ARG BASE=//p' deploy/image/Dockerfile)"
IMAGE=dnc:first deploy/image/build.sh >/dev/null 2>&1
IMAGE=dnc:previous DNC="$previous_binary" deploy/image/build.sh >/dev/null 2>&1
# To upgrade to: the same, and another image.
printf 'FROM dnc:first\nLABEL second=yes\n' | docker build --quiet --tag dnc:second - >/dev/null 2>&1
# What holds a pod's network: it waits until it is told to end, and does nothing else.
cc -static -O2 -x c -o "$work/pause" - <<'END'
#include <signal.h>
#include <unistd.h>
static void end(int signal) {
    (void)signal;
    _exit(0);
}
int main(void) {
    signal(SIGTERM, end);
    for (;;) pause();
}
END
printf 'FROM scratch\nCOPY pause /pause\nENTRYPOINT ["/pause"]\n' >"$work/Dockerfile"
docker build --quiet --tag pause:test "$work" >/dev/null
export IMAGES="$work/images.tar" PREVIOUS_CHART="$work/helm/dnc"
docker save --output "$IMAGES" dnc:previous dnc:first dnc:second pause:test
kill "$engine_pid"
wait "$engine_pid"
git archive "$PREVIOUS" helm/dnc | tar -x -C "$work"

# The pod network. Without a fixed MAC address, the bridge's address changes as pods come and go.
export BRIDGE=172.30.0.1
ip link add pods address 02:00:00:00:00:01 type bridge
ip address add "$BRIDGE/16" dev pods
ip link set pods up

# Callers on this machine know the Services by their names, which are in the routers' certificates (helm/tests/kubernetes/names.py).
echo "nameserver $BRIDGE" >"$work/resolv.conf"
mount --bind "$work/resolv.conf" /etc/resolv.conf

python="$(tools/python.sh helm/tests/requirements.txt)"
cd helm/tests
"$python" -m pytest -q -s -p no:cacheprovider --confcutdir=kubernetes --basetemp="$work/pytest" kubernetes "$@"
