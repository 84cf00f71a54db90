"""Installs, upgrades and purges the packages on a minimal Debian: in a chroot, and under systemd in QEMU."""

import os
import platform
import re
import shutil
from pathlib import Path

import pytest

from artifacts import FIRST_USE_LIMIT_S, SAMPLE_ORDERS, VERSION, example, isolated, run

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(os.geteuid() != 0, reason="SKIPPED: debootstrap needs root"),
]

HERE = Path(__file__).parent
CACHE = Path(os.environ["PHOENIXMLDB_CACHE"])


@pytest.fixture(scope="module")
def base():
    release = platform.freedesktop_os_release()["VERSION_CODENAME"]
    directory = CACHE / f"debootstrap-{release}"
    if not directory.exists():
        partial = directory.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        # The tests have no network, so the root needs everything that the packages depend on or recommend.
        include = "--include=ca-certificates,procps,systemd"
        # Its mounts disappear with the namespace, even if it fails.
        run("unshare", "--mount", "debootstrap", "--variant=minbase", include, release, partial)
        partial.rename(directory)
    return directory


@pytest.fixture(scope="module")
def upgrade(packages, tmp_path_factory):
    """The server package as a later revision, whose configuration files have changed."""
    directory = tmp_path_factory.mktemp("upgrade")
    run("dpkg-deb", "--raw-extract", packages[1], directory / "tree")
    control = directory / "tree/DEBIAN/control"
    control.write_text(control.read_text().replace(f"Version: {VERSION}", f"Version: {VERSION}+test"))
    for file in (directory / "tree/etc/phoenixmldb").iterdir():
        file.write_text(f"{file.read_text()}// from the new package\n")
    run("dpkg-deb", "-Znone", "--build", directory / "tree", directory / "upgrade.deb")
    return directory / "upgrade.deb"


@pytest.fixture
def root(base, packages, upgrade, tmp_path):
    directory = tmp_path / "root"
    run("cp", "--archive", base, directory)
    home = directory / "root"
    for file in [*packages, upgrade, *HERE.glob("*.sh")]:
        shutil.copy(file, home)
    (home / "first-use").write_text(example("start/installation.md", "Debian packages"))
    (home / "orders").write_text(str(SAMPLE_ORDERS))
    return directory


def test_the_data_outlives_the_packages(root, capsys):
    output = isolated("mount -t proc proc root/proc\nchroot root env HOME=/root bash /root/in-chroot.sh", root.parent)
    elapsed_s = int(re.search(r"^first result after (\d+) s$", output, re.MULTILINE)[1])
    with capsys.disabled():
        print(f"\nfrom the packages to the first result: {elapsed_s} s")
    assert elapsed_s < FIRST_USE_LIMIT_S


@pytest.fixture(scope="module")
def kernel():
    """Debian's cloud kernel, which has the NVMe and ext4 drivers built in and so needs no initramfs."""
    directory = CACHE / "cloud-kernel"
    if not any(directory.glob("boot/vmlinuz-*")):
        directory.mkdir(exist_ok=True)
        package = re.search(r"Depends: (linux-image-\S+)", run("apt-cache", "depends", "linux-image-cloud-amd64"))[1]
        run("apt-get", "download", package, cwd=directory)
        run("sh", "-c", "dpkg-deb --fsys-tarfile ./*.deb | tar --extract ./boot && rm ./*.deb", cwd=directory)
    return next(directory.glob("boot/vmlinuz-*"))


@pytest.mark.skipif(platform.machine() != "x86_64", reason="SKIPPED: the emulated machine is x86_64")
def test_systemd_runs_the_units_in_their_sandbox(root, kernel, tmp_path):
    (root / "etc/systemd/system/scenario.service").write_text(
        "[Unit]\nAfter=multi-user.target\nRequires=multi-user.target\nSuccessAction=reboot-force\n"
        "FailureAction=reboot-force\n[Service]\nType=oneshot\nUser=root\nStandardOutput=file:/dev/ttyS0\n"
        "ExecStart=/bin/bash /root/in-systemd.sh\n"
    )
    disk = tmp_path / "disk"
    run("mkfs.ext4", "-q", "-d", root, disk, "8G")
    boot = "root=/dev/nvme0n1 rw console=ttyS0 quiet panic=-1 init=/lib/systemd/systemd systemd.unit=scenario.service"
    machine = "-accel tcg -cpu Westmere -m 2G -nic none -display none -serial stdio -no-reboot"
    drive = f"-drive file={disk},format=raw,if=none,id=disk,cache=unsafe -device nvme,drive=disk,serial=1"
    # A login prompt would take over the console.
    boot += " systemd.mask=serial-getty@ttyS0.service"
    output = run("qemu-system-x86_64", *machine.split(), *drive.split(), "-kernel", kernel, "-append", boot)
    assert "scenario passed" in output.splitlines(), output
