"""install.sh, with the files of the release in a directory and on a web server."""

import platform
import shutil
import subprocess
import sys

import pytest
from harness import free_port, server


@pytest.fixture
def downloads(files, version, tmp_path):
    directory = tmp_path / "my downloads"
    directory.mkdir()
    for name in "install.sh", "SHA256SUMS", f"dnc-{version}-linux-{platform.machine()}.tar.gz":
        shutil.copy(files / name, directory)
    return directory


def install(script, prefix, *flags, **options):
    return subprocess.run(["sh", script, "--prefix", prefix, *flags], capture_output=True, text=True, **options)


def installed_version(prefix):
    return subprocess.check_output([prefix / "bin/dnc", "--version"], text=True).split()[1]


def test_it_installs_from_a_web_server_when_piped_to_a_shell(downloads, version, tmp_path):
    port, prefix = free_port(), tmp_path / "my programs"
    with server([sys.executable, "-m", "http.server", "--bind=127.0.0.1", f"--directory={downloads}", str(port)], tmp_path / "web.log", port):
        flags = "--prefix", prefix, "--from", f"http://127.0.0.1:{port}/"
        result = subprocess.run(["sh", "-s", "--", *flags], input=(downloads / "install.sh").read_text(), capture_output=True, text=True)
    assert result.returncode == 0, result.stderr
    assert installed_version(prefix) == version and (prefix / "share/man/man1/dnc.1.gz").is_file()


@pytest.mark.parametrize("damage", ["cut short", "not listed", "no checksums"])
def test_an_archive_that_is_not_verified_leaves_the_installed_binary(downloads, version, tmp_path, damage):
    prefix = tmp_path / "programs"
    assert install(downloads / "install.sh", prefix).returncode == 0
    before = (prefix / "bin/dnc").stat().st_ino
    [archive] = downloads.glob("*.tar.gz")
    if damage == "cut short":
        archive.write_bytes(archive.read_bytes()[:-1])
    elif damage == "not listed":
        (downloads / "SHA256SUMS").write_text("")
    else:
        (downloads / "SHA256SUMS").unlink()
    result = install(downloads / "install.sh", prefix)
    assert result.returncode == 1 and ("checksum" in result.stderr or "SHA256SUMS" in result.stderr)
    assert [path.stat().st_ino for path in (prefix / "bin").iterdir()] == [before]
