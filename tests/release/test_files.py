"""The binaries, packages, images, chart and SBOM of a release."""

import io
import json
import os
import re
import subprocess
import tarfile

import helm_python
import pytest
import yaml

DEBIAN_NAMES = {"x86_64": "amd64", "aarch64": "arm64"}
GLIBC_LIBRARIES = r"lib(c|m|dl|pthread|rt|util)\.so\.\d+|ld-linux-[\w-]+\.so\.\d"
each_architecture = pytest.mark.parametrize("arch", DEBIAN_NAMES)


def output(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, **options).stdout


def read(archive, name):
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        return tar.extractfile(name).read()


def test_the_checksums_cover_every_file(files, version):
    verified = output("sha256sum", "--check", "SHA256SUMS", cwd=files, text=True).replace(": OK", "").split()
    assert sorted(verified) == sorted(path.name for path in files.iterdir() if path.name != "SHA256SUMS")
    assert {f"dnc_client-{version}-py3-none-any.whl", f"dnc-client-{version}.tgz", "install.sh"} < set(verified)


@each_architecture
def test_the_binary_needs_only_glibc_2_28(binary_of, arch):
    """RHEL 9 has 2.34, Ubuntu 22.04 has 2.35, and Debian 12 has 2.36."""
    elf = output("readelf", "--wide", "--file-header", "--dynamic", "--version-info", binary_of(arch), text=True)
    assert {"x86_64": "X86-64", "aarch64": "AArch64"}[arch] in elf
    libraries = re.findall(r"\(NEEDED\).*\[(.*)\]", elf)
    assert "libc.so.6" in libraries and all(re.fullmatch(GLIBC_LIBRARIES, name) for name in libraries), libraries
    versions = re.findall(r"Name: (\S+) +Flags", elf)
    assert versions and all(name.startswith("GLIBC_2.") and int(name.split(".")[1]) <= 28 for name in versions), versions


@each_architecture
def test_the_package_and_the_image_have_the_binary_of_the_archive(files, version, binary_of, arch):
    binary = binary_of(arch).read_bytes()
    package = files / f"dnc_{version}-1_{DEBIAN_NAMES[arch]}.deb"
    assert output("dpkg-deb", "--field", package, "Package", "Architecture", text=True).split()[1::2] == ["dnc", DEBIAN_NAMES[arch]]
    assert read(output("dpkg-deb", "--fsys-tarfile", package), "./usr/bin/dnc") == binary

    image = (files / f"dnc-{version}-image-{arch}.tar.gz").read_bytes()
    [manifest] = json.loads(read(image, "manifest.json"))
    settings = json.loads(read(image, manifest["Config"]))
    assert (settings["architecture"], settings["config"]["User"]) == (DEBIAN_NAMES[arch], "65532:65532")
    assert settings["config"]["Healthcheck"]["Test"][-1] == "health"
    assert read(read(image, manifest["Layers"][-1]), "usr/local/bin/dnc") == binary


def test_the_arm64_binary_passes_the_demo_in_qemu(repository, binary_of, tmp_path):
    """dnc starts itself to unpack files, so the kernel must know the emulator. From Linux 6.7, a user namespace can register its own."""
    emulator = tmp_path / "qemu"
    emulator.write_text('#!/bin/sh\nexec /usr/bin/qemu-aarch64 -L /usr/aarch64-linux-gnu "$@"\n')
    emulator.chmod(0o755)
    # The ELF header has the machine type at offset 18.
    entry = rf":arm64:M:18:\xb7\x00::{emulator}:"
    script = 'cd /proc/sys/fs && mount -t binfmt_misc none binfmt_misc && printf %s "$0" >binfmt_misc/register && exec "$1"'
    command = "unshare", "--map-root-user", "--mount", "sh", "-c", script, entry, repository / "tools/demo.sh"
    environment = os.environ | {"DNC": str(binary_of("aarch64"))}
    assert "LISTED" in output(*command, env=environment, text=True, timeout=600)


def test_helm_renders_the_chart_with_the_image_of_the_release(repository, files, version):
    # The default values need a connection to Kubernetes.
    values = yaml.safe_load((repository / "helm/tests/values/in-the-clear.yaml").read_text())
    with helm_python.Chart.load(files / f"dnc-{version}.tgz") as chart:
        templates = chart.render(values, name="dnc", namespace="dnc")
    assert any(f"dnc:{version}" in text for text in templates.values())


def test_the_sbom_lists_crates_and_embedded_libraries(files, version):
    sbom = json.loads((files / f"dnc-{version}.cdx.json").read_text())
    names = {component["name"] for component in sbom["components"]}
    assert sbom["bomFormat"] == "CycloneDX" and {"openraft", "rustls", "rocksdb", "rapidoc"} < names
    assert "criterion" not in names
