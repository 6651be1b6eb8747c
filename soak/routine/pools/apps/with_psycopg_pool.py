"""The application on psycopg_pool."""

from psycopg import Connection
from psycopg_pool import ConnectionPool

from serving import CONFIGURED, TRANSACTIONS, serve, statements


def run(connection: Connection, action: str, client: int, n: int) -> None:
    connection.autocommit = action not in TRANSACTIONS
    for sql, parameters in statements(action, client, n):
        connection.execute(sql, parameters)
    connection.commit()


def sqlstate(error: Exception) -> str | None:
    return getattr(error, "sqlstate", None)


with ConnectionPool(check=ConnectionPool.check_connection if CONFIGURED else None) as pool:
    serve(pool.connection, run, sqlstate, pool.check)
