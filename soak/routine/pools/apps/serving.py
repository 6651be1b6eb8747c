"""What the applications in Python share. The file external.go describes their input and output."""

import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from typing import TypeVar

CONFIGURED: bool = os.environ["CONFIGURED"] == "true"
WORK_MS: int = int(os.environ["WORK_MS"])
SELECT: str = "SELECT name FROM item WHERE id = %s"
INSERT: str = "INSERT INTO ledger (client, n) VALUES (%s, %s)"
SLOW_SQL: str = os.environ["SLOW_SQL"]
TRANSACTIONS: set[str] = {"transaction", "slow-transaction"}

Connection = TypeVar("Connection")


def statements(action: str, client: int, n: int) -> list[tuple[str, tuple[int, ...]]]:
    """Return what a request runs, with the parameters."""
    read = (SELECT, (client,))
    write = (INSERT, (client, n))
    slow = (SLOW_SQL, ())
    by_action = {"read": [read], "write": [write], "transaction": [read, write], "slow": [slow], "slow-transaction": [slow]}
    return by_action[action]


def serve(
    checkout: Callable[[], AbstractContextManager[Connection]],
    run: Callable[[Connection, str, int, int], None],
    sqlstate: Callable[[Exception], str | None],
    check: Callable[[], None] | None = None,
) -> None:
    """Answer requests until the input ends."""

    def answer(line: str) -> None:
        action, client, n = line.split()
        result = "ok"
        try:
            if action == "check" and check:
                check()
            else:
                with checkout() as connection:
                    time.sleep(WORK_MS / 1000)
                    run(connection, action, int(client), int(n))
        except Exception as error:
            result = f"failed [{sqlstate(error) or ''}] {error!r}"
        # A single write keeps the lines of different threads apart.
        os.write(sys.stdout.fileno(), f"{n} {result}\n".encode())

    with ThreadPoolExecutor() as threads:
        for line in sys.stdin:
            threads.submit(answer, line)
