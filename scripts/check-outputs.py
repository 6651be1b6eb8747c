"""For test-docs.sh: compares a page's output blocks with what its commands print. CONTRIBUTING.md has the rules.

    check-outputs.py script PAGE KIND         prints the blocks of one kind, each after a command that prints a marker
    check-outputs.py compare PAGE TRANSCRIPT  splits the transcript at those markers, and checks each output block
    check-outputs.py edit PAGE LINE           makes the changes that the diff block at that line asks of the reader
"""

import re
import shlex
import sys
from dataclasses import dataclass
from pathlib import Path

MARKER = "@@ block at line"
ECHO_BY_KIND = {"sh": "echo", "psql": r"\echo", "sql": r"\echo"}


@dataclass
class Block:
    kind: str
    line: int
    text: str


def read_blocks(page: Path) -> list[Block]:
    text = page.read_text()
    if re.search(r"^[ \t>]+```output$", text, re.MULTILINE):
        sys.exit(f"{page.name}: an indented output block cannot be checked")
    blocks = []
    for match in re.finditer(r"^```([^\n]*)\n(.*?)^```", text, re.MULTILINE | re.DOTALL):
        line = text.count("\n", 0, match.start()) + 1
        blocks.append(Block(kind=match[1], line=line, text=match[2]))
    return blocks


def print_script(page: Path, kind: str) -> None:
    for block in read_blocks(page):
        if kind == "sh" and block.kind == "diff":
            print(shlex.join([sys.executable, __file__, "edit", str(page), str(block.line)]))
        if block.kind != kind:
            continue
        print(f"{ECHO_BY_KIND[kind]} '{MARKER} {block.line}'")
        print(block.text, end="")
        if kind != "sh":
            # Without a semicolon, psql would send the block's last statement only after the next marker.
            print(";")


def edit(page: Path, block_line: int) -> None:
    """Applies a diff without line numbers. Its first line is "--- FILE", and empty lines separate its changes."""
    block = next(block for block in read_blocks(page) if block.line == block_line)
    header, changes = block.text.split("\n", 1)
    file = Path(header.removeprefix("--- "))
    text = file.read_text()
    for change in changes.split("\n\n"):
        lines = change.splitlines()
        old = "".join(f"{line[1:]}\n" for line in lines if not line.startswith("+"))
        new = "".join(f"{line[1:]}\n" for line in lines if not line.startswith("-"))
        if text.count(old) != 1:
            sys.exit(f"{page.name}:{block_line}: {file} must contain this exactly once:\n{old}")
        text = text.replace(old, new)
    file.write_text(text)


def read_transcript(transcript: Path) -> dict[int, str]:
    """Returns what each block printed, by the block's line in the page."""
    parts = re.split(rf"{MARKER} (\d+)\n", transcript.read_text(errors="replace"))
    return {int(line): printed for line, printed in zip(parts[1::2], parts[2::2])}


def normalize(line: str) -> str:
    """Removes the padding of a table, which depends on its widest value."""
    line = " ".join(line.split())
    return re.sub("-+", "-", line)


def first_missing_line(expected: str, printed: str) -> str | None:
    # All searches share one iterator, so each begins after the previous match.
    remaining = map(normalize, printed.splitlines())
    for line in expected.splitlines():
        wanted = normalize(line)
        if wanted in ("", "..."):
            continue
        literals = [re.escape(part.strip()) for part in wanted.split("...")]
        pattern = re.compile(".*".join(literals))
        if not any(pattern.fullmatch(candidate) for candidate in remaining):
            return line
    return None


def find_problem(output: Block, command: Block | None, printed_by_line: dict[int, str]) -> str | None:
    if command is None or command.line not in printed_by_line:
        return "this output does not follow an sh, psql or sql block that was run"
    printed = printed_by_line[command.line]
    missing = first_missing_line(output.text, printed)
    if missing is None:
        return None
    return f"this line is missing or out of order:\n{missing}\nThe block at line {command.line} printed:\n{printed}"


def compare(page: Path, transcript: Path) -> int:
    """Reports every wrong output block, and returns the exit status."""
    printed_by_line = read_transcript(transcript)
    status = 0
    command = None
    for block in read_blocks(page):
        if block.kind != "output":
            command = block
            continue
        problem = find_problem(block, command, printed_by_line)
        if problem:
            print(f"{page.name}:{block.line}: {problem}", file=sys.stderr)
            status = 1
    return status


def main() -> None:
    match sys.argv[1:]:
        case ["script", page, kind]:
            print_script(Path(page), kind)
        case ["compare", page, transcript]:
            sys.exit(compare(Path(page), Path(transcript)))
        case ["edit", page, line]:
            edit(Path(page), int(line))
        case _:
            sys.exit(__doc__)


if __name__ == "__main__":
    main()
