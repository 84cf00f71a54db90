"""Takes the tests of the releases in releases.toml from git, and runs them against $PHOENIXMLDB_BIN."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path

import golden

ROOT = Path(__file__).resolve().parents[2]


def extract(home: Path) -> list[Path]:
    """Returns a source tree for each release, named after its version, with the accepted differences applied."""
    listed = tomllib.loads(Path(__file__).with_name("releases.toml").read_text())
    for version, commit in listed["releases"].items():
        archive = subprocess.run(["git", "archive", commit], cwd=ROOT, stdout=subprocess.PIPE, check=False)
        if archive.returncode != 0:
            sys.exit(f"error: this clone lacks release {version}, commit {commit}; run: git fetch --unshallow")
        (home / version).mkdir()
        subprocess.run(["tar", "--extract"], cwd=home / version, input=archive.stdout, check=True)
    for difference in listed["accepted"]:
        for version in difference["releases"]:
            file = home / version / difference["file"]
            if not file.exists() or difference["old"] not in file.read_text():
                sys.exit(f"error: {file.relative_to(home)} lacks {difference['old']!r}; correct releases.toml")
            file.write_text(file.read_text().replace(difference["old"], difference["new"]))
            print(f"accepted for {version}: {difference['reason']}", flush=True)
    return [home / version for version in listed["releases"]]


def build_test(target: str, **variables: str) -> str:
    """Returns the path of a test binary of this checkout."""
    command = ["cargo", "test", "--workspace", "--test", target, "--no-run", "--message-format=json-render-diagnostics"]
    output = subprocess.check_output(command, cwd=ROOT, env=os.environ | variables)
    artifacts = [message for message in map(json.loads, output.splitlines()) if message.get("executable")]
    return next(str(artifact["executable"]) for artifact in artifacts if artifact["target"]["name"] == target)


def run_cli(tree: Path) -> bool:
    """Today's mock services answer the released scripts, whose output is recorded in a copy."""
    released = tree / "client/cli/tests/golden"
    recorded = shutil.copytree(released, tree / "recorded")
    scripts = sorted(script.relative_to(released) for script in released.glob("*/*.txt"))
    # A script that no test runs must not pass by keeping its expected output.
    for script in scripts:
        commands = [step.partition("\n")[0] for step in golden.steps((released / script).read_text())]
        (recorded / script).write_text("".join(f"$ {command}\n? not run\n" for command in commands))
    tests = {f"scripts::{script.parent}" for script in scripts}
    variables = {"PHOENIXMLDB_GOLDEN": "write", "PHOENIXMLDB_RELEASED_SCRIPTS": str(recorded)}
    subprocess.run([build_test("cli"), "--exact", *tests], env=os.environ | variables, check=True)
    is_same = bool(scripts)
    for script in scripts:
        for difference in golden.differences((released / script).read_text(), (recorded / script).read_text()):
            print(f"{script} of {tree.name} differs:\n{difference}\n", flush=True)
            is_same = False
    return is_same


def run_http(tree: Path) -> bool:
    """Only the test modules are compiled, so this also checks that they build with today's Rust client."""
    modules = tree / "modules.rs"
    modules.write_text(f'#[path = "{tree}/tests/cluster/tests/http_api/mod.rs"]\nmod http_api;\n')
    # The harness starts the binaries that are next to the test.
    directory = tree / "bin"
    directory.mkdir()
    for binary in Path(os.environ["PHOENIXMLDB_BIN"]).glob("phoenixmldb-*"):
        (directory / binary.name).symlink_to(binary)
    test = shutil.copy(build_test("released_http", PHOENIXMLDB_RELEASED_MODULES=str(modules)), directory)
    return subprocess.call([test], cwd=tree / "tests/cluster") == 0


def run_python(tree: Path) -> bool:
    """The released suite imports the released client."""
    return subprocess.call([tree / "tests/clients/python/run"], cwd=tree) == 0


def main() -> int:
    suites = {"cli": run_cli, "http": run_http, "python": run_python}
    selected = sys.argv[1:] or list(suites)
    if unknown := [name for name in selected if name not in suites]:
        sys.exit(f"error: unknown suite {unknown[0]}; the suites are: {', '.join(suites)}")
    outcomes = {}
    with tempfile.TemporaryDirectory() as home:
        for tree in extract(Path(home)):
            for name in selected:
                title = f"{name} tests of {tree.name}"
                print(f"== {title}", flush=True)
                try:
                    outcomes[title] = suites[name](tree)
                except subprocess.CalledProcessError as error:
                    print(f"error: {error}", flush=True)
                    outcomes[title] = False
    for title, has_passed in outcomes.items():
        print(f"{'passed' if has_passed else 'FAILED'}  {title}")
    return 0 if all(outcomes.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
