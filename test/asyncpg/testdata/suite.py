"""Runs asyncpg's tests against the server of PGHOST and PGPORT, and writes how each went to a JSON file.

    suite.py FOLDER RESULTS PATTERN
"""

import inspect
import json
import re
import signal
import sys
import traceback
import unittest
from collections.abc import Iterator
from types import FrameType

from asyncpg import _testbase

LIMIT_SECONDS = 90


class Hang(Exception):
    """Ends what a test waits for when its time is over."""


def flatten(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        if isinstance(test, unittest.TestSuite):
            yield from flatten(test)
        else:
            yield test


def uses_our_server(test: unittest.TestCase) -> bool:
    """Others need no server, start their own, or choose an address themselves."""
    kind = type(test)
    if not issubclass(kind, _testbase.ClusterTestCase):
        return False
    if kind.setup_cluster.__func__ is not _testbase.ClusterTestCase.setup_cluster.__func__:
        return False
    source = inspect.getsource(getattr(kind, test.id().rpartition(".")[2]))
    return not re.search(r"\b(host|port|dsn)=", source)


class Results(unittest.TestResult):
    """Keeps for each test "ok", "skipped", "hang" or "failed", and why."""

    def __init__(self) -> None:
        super().__init__()
        self.outcomes: dict[str, dict[str, str]] = {}
        self.current = ""
        signal.signal(signal.SIGALRM, self.overdue)

    def note(self, outcome: str, why: str) -> None:
        if self.outcomes[self.current]["outcome"] != "hang":
            self.outcomes[self.current] = {"outcome": outcome, "why": why}

    def overdue(self, _signal: int, frame: FrameType | None) -> None:
        self.note("hang", "".join(traceback.format_stack(frame)))
        raise Hang

    def startTest(self, test: unittest.TestCase) -> None:
        super().startTest(test)
        self.current = test.id().removeprefix("tests.")
        self.outcomes[self.current] = {"outcome": "ok", "why": ""}
        self.known = len(self.errors), len(self.failures), len(self.skipped)
        # Again and again: closing the test's connection may hang as well.
        signal.setitimer(signal.ITIMER_REAL, LIMIT_SECONDS, 5)

    def stopTest(self, test: unittest.TestCase) -> None:
        signal.setitimer(signal.ITIMER_REAL, 0)
        errors, failures, skipped = self.known
        if bad := self.errors[errors:] + self.failures[failures:]:
            self.note("failed", bad[0][1])
        elif self.skipped[skipped:]:
            self.note("skipped", self.skipped[-1][1])
        super().stopTest(test)


def main(folder: str, results_file: str, pattern: str) -> None:
    loader = unittest.TestLoader()
    found = loader.discover(f"{folder}/tests", top_level_dir=folder)
    if loader.errors:
        sys.exit("\n".join(loader.errors))
    results = Results()
    unittest.TestSuite(t for t in flatten(found) if uses_our_server(t) and re.search(pattern, t.id())).run(results)
    with open(results_file, "w") as file:
        json.dump(results.outcomes, file)


if __name__ == "__main__":
    main(*sys.argv[1:])
