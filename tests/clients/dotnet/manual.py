"""Turns the manual's page on the C# client into an application: python manual.py DIRECTORY"""

import re
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "docs/develop/dotnet-client.md"


def blocks(language: str) -> list[str]:
    fenced = re.findall(r"^```(\w+)\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    return [text for name, text in fenced if name == language]


def install(directory: Path) -> None:
    """Runs the page's installation commands, and builds its C# examples as the new project's program."""
    directory.mkdir(parents=True)
    (directory / "phoenixmldb-cluster").symlink_to(ROOT)
    # Keeps the new project from contacting nuget.org.
    (directory / "nuget.config").write_text((ROOT / "client/dotnet/nuget.config").read_text())
    subprocess.run(["bash", "-ec", "".join(blocks("sh"))], cwd=directory, check=True)
    # Type declarations must follow the top-level statements.
    examples = sorted(blocks("csharp"), key=lambda text: text.startswith("record "))
    (directory / "shop/Program.cs").write_text("\n".join(examples))
    subprocess.run(["dotnet", "build", "shop", "--no-restore", "--verbosity", "quiet"], cwd=directory, check=True)


if __name__ == "__main__":
    install(Path(sys.argv[1]))
