"""The application on psycopg_pool."""

from psycopg import Connection
from psycopg_pool import ConnectionPool

from serving import CONFIGURED, INSERT, SELECT, serve


def run(connection: Connection, action: str, client: int, n: int) -> None:
    connection.autocommit = action != "transaction"
    if action != "write":
        connection.execute(SELECT, (client,))
    if action != "read":
        connection.execute(INSERT, (client, n))
    connection.commit()


def sqlstate(error: Exception) -> str | None:
    return getattr(error, "sqlstate", None)


with ConnectionPool(check=ConnectionPool.check_connection if CONFIGURED else None) as pool:
    serve(pool.connection, run, sqlstate)
