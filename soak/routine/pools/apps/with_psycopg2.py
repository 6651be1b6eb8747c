"""The application that logs in for each request. Unlike psycopg 3, psycopg2 leaves a name with several addresses to libpq."""

from contextlib import closing

import psycopg2
from psycopg2.extensions import connection as Connection

from serving import TRANSACTIONS, serve, statements


def log_in() -> closing[Connection]:
    return closing(psycopg2.connect(""))


def run(connection: Connection, action: str, client: int, n: int) -> None:
    connection.autocommit = action not in TRANSACTIONS
    with connection.cursor() as cursor:
        for sql, parameters in statements(action, client, n):
            cursor.execute(sql, parameters)
    connection.commit()


def sqlstate(error: Exception) -> str | None:
    return getattr(error, "pgcode", None)


serve(log_in, run, sqlstate)
