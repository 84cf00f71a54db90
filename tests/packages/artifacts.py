"""Builds artifacts, and runs commands and the manual's examples against them."""

import os
import re
import subprocess
import tomllib
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
BUILD = ROOT / "deploy/package/build.sh"
PROGRAMS = Path(os.environ["PHOENIXMLDB_PROGRAMS"])
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
BINARIES = ["phoenixmldb-admin", "phoenixmldb-cluster", "phoenixmldb-controller", "phoenixmldb-server"]
SAMPLE_ORDERS = len(list((ROOT / "docs/samples/orders").iterdir()))
IS_QUICK = "PHOENIXMLDB_QUICK" in os.environ
SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"

# The time from having an artifact to the first query result.
FIRST_USE_LIMIT_S = 120


def attempt(*command: str | Path, timeout: float = 1200, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout, check=False, **options
    )


def run(*command: str | Path, **options: Any) -> str:
    """Returns the standard output of a command that must succeed."""
    result = attempt(*command, **options)
    assert result.returncode == 0, f"status {result.returncode}:\n{result.stdout}\n{result.stderr}"
    return result.stdout


def build(dist: Path, *artifacts: str, umask: int = -1, **variables: str) -> list[Path]:
    defaults = {"PHOENIXMLDB_DIST": str(dist), "PHOENIXMLDB_COMPRESSION": "fast"}
    return [
        Path(line) for line in run(BUILD, *artifacts, umask=umask, env=os.environ | defaults | variables).splitlines()
    ]


def isolated(script: str, directory: Path) -> str:
    """Runs a script with an empty environment and its own loopback network. Its processes end with it."""
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    namespaces = ["unshare", *as_root, "--net", "--pid", "--kill-child", "--mount-proc"]
    environment = {"PATH": SYSTEM_PATH, "HOME": str(directory)}
    return run(*namespaces, "bash", "-euxc", f"ip link set lo up\n{script}", cwd=directory, env=environment)


def example(page: str, heading: str, language: str = "sh") -> str:
    """Returns the first code block in this language after a heading of the manual."""
    section = (ROOT / "docs" / page).read_text().split(f"# {heading}\n", 1)[1]
    return re.findall(rf"```{language}\n(.*?)```", section, re.DOTALL)[0]
