"""Runs the Python examples of the documentation, and compares their output with the text block that follows each."""

import contextlib
import os
import re
import shutil
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest

from harness import Cluster, wait_until
from phoenixmldb import Client

ROOT = Path(__file__).parents[3]


def assert_examples_work(page: str, cluster: Cluster, directory: Path, python: Path = Path(sys.executable)) -> None:
    """Runs all examples of a page as one program."""
    examples = re.findall(r"```python\n(.*?)```\n(?:\n```text\n(.*?)```)?", (ROOT / page).read_text(), re.DOTALL)
    assert examples
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PHOENIXMLDB_")}
    if python != Path(sys.executable):
        environment.pop("PYTHONPATH", None)
    program = directory / "examples.py"
    program.write_text("".join(code for code, _ in examples))
    output = subprocess.check_output([python, program], cwd=directory, env=environment | cluster.environment, text=True)
    assert output == "".join(expected for _, expected in examples)


def test_the_page_of_the_manual(secured_cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "docs").symlink_to(ROOT / "docs")
    shutil.copy(secured_cluster.ca, tmp_path)
    assert_examples_work("docs/develop/python-client.md", secured_cluster, tmp_path)


def test_the_recipes_for_parquet_and_duckdb(single_node: Cluster, tmp_path: Path) -> None:
    with Client(single_node.endpoints) as db:
        for name in ("orders", "customers", "products"):
            db.create_container(name).put_many((path.name, path) for path in (ROOT / "docs/samples" / name).iterdir())
    assert_examples_work("docs/develop/arrow.md", single_node, tmp_path)


def test_the_readme_of_the_repository(shared_cluster: Cluster, tmp_path: Path) -> None:
    shared_cluster.cli("container", "create", "orders")
    shared_cluster.cli("import", "orders", str(ROOT / "docs/samples/orders"))
    assert_examples_work("README.md", shared_cluster, tmp_path)


def test_the_mirror_catches_up_after_it_is_killed(shared_cluster: Cluster, tmp_path: Path) -> None:
    (program,) = re.findall(r"```python\n(.*?)```", (ROOT / "docs/develop/changes.md").read_text(), re.DOTALL)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PHOENIXMLDB_")}

    def run_until(expected: dict[str, str]) -> None:
        def is_in_step() -> bool:
            assert consumer.poll() is None
            connection = contextlib.closing(sqlite3.connect(tmp_path / "mirror.db"))
            with connection as mirror, contextlib.suppress(sqlite3.OperationalError):
                return dict(mirror.execute("SELECT name, CAST(content AS TEXT) FROM products")) == expected
            return False

        command = [sys.executable, "-c", program]
        with subprocess.Popen(command, cwd=tmp_path, env=environment | shared_cluster.environment) as consumer:
            try:
                wait_until(is_in_step, "the mirror")
            finally:
                consumer.kill()

    with Client(shared_cluster.endpoints) as db:
        products = db.create_container("products")
        initial = {"kept": "<a/>", "changed": "<b/>", "moved": "<c/>"}
        products.put_many(initial)
        run_until(initial)
        products.put("changed", "<new/>")
        db.move_document("products", "moved", "arrived")
        run_until({"kept": "<a/>", "changed": "<new/>", "arrived": "<c/>"})


@pytest.mark.parametrize("extras", ["", "[lxml,pandas]"])
def test_the_wheel_runs_its_readme_in_a_fresh_environment(shared_cluster: Cluster, tmp_path: Path, extras: str) -> None:
    subprocess.check_call(["uv", "build", "--quiet", "--out-dir", tmp_path, ROOT / "client/python"])
    (wheel,) = tmp_path.glob("*.whl")
    environment = tmp_path / "venv"
    subprocess.check_call(["uv", "venv", "--quiet", "--python", sys.executable, environment])
    subprocess.check_call(["uv", "pip", "install", "--quiet", "--python", environment, f"{wheel}{extras}"])
    installed = {path.name for path in environment.glob("lib/*/site-packages/*")}
    assert installed & {"lxml", "pandas"} == ({"lxml", "pandas"} if extras else set())
    assert any(environment.glob("lib/*/site-packages/phoenixmldb/py.typed"))
    assert_examples_work("client/python/README.md", shared_cluster, tmp_path, environment / "bin/python")
