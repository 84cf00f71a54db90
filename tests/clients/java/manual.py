"""Turns the examples on the manual's page about the Java client into a program: python manual.py FILE"""

import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
PAGE = ROOT / "docs/develop/java-client.md"


def blocks(language: str) -> str:
    return "".join(re.findall(rf"^```{language}\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE))


if __name__ == "__main__":
    imports, statements = blocks("java").split("\n\n", 1)
    main = f"public static void main(String[] arguments) {{\n{statements}}}"
    Path(sys.argv[1]).write_text(f"{imports}\nclass Manual {{\n{main}\n}}\n")
