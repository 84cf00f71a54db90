"""Runs helm, kubectl and other commands with a kubeconfig of the tests, and never with the user's."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import yaml

T = TypeVar("T")
Object = dict[str, Any]

ROOT = Path(__file__).resolve().parents[3]
CHART = ROOT / "deploy/helm/phoenixmldb"
COMMAND_TIMEOUT_S = 900


class CommandError(Exception):
    """A command exited with a status other than 0. The message holds its output."""


def run(*command: str | Path, **options: Any) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_S, **options)
    if done.returncode != 0:
        raise CommandError(f"{command} exited with status {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def wait_for(what: str, condition: Callable[[], T], timeout_s: float = 180) -> T:
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {timeout_s} s for {what}")
        time.sleep(0.25)
    return result


class Tools:
    def __init__(self, home: Path) -> None:
        self.home = home
        self.kubeconfig = home / "kubeconfig"
        self.kubeconfig.touch(mode=0o600)
        # Nothing else is inherited: many variables can point these tools at a real cluster.
        self.env = {"PATH": os.environ["PATH"], "HOME": str(home), "KUBECONFIG": str(self.kubeconfig)}

    def run(self, *command: str | Path, stdin: str = "") -> str:
        return run(*command, env=self.env, cwd=self.home, input=stdin)

    def template(self, values: Object, release: str = "db", chart: Path = CHART) -> list[Object]:
        text = self.run("helm", "template", release, chart, "--namespace=shop", "--values=-", stdin=json.dumps(values))
        return [found for found in yaml.safe_load_all(text) if found]
