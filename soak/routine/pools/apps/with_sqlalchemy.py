"""The application on SQLAlchemy with psycopg2 or psycopg."""

import os

from sqlalchemy import Connection, create_engine
from sqlalchemy.exc import DBAPIError

from serving import CONFIGURED, TRANSACTIONS, serve, statements


def run(connection: Connection, action: str, client: int, n: int) -> None:
    if action not in TRANSACTIONS:
        connection.execution_options(isolation_level="AUTOCOMMIT")
    for sql, parameters in statements(action, client, n):
        connection.exec_driver_sql(sql, parameters)
    connection.commit()


def sqlstate(error: Exception) -> str | None:
    return error.orig.diag.sqlstate if isinstance(error, DBAPIError) else None


engine = create_engine(f"postgresql+{os.environ['DRIVER']}://", pool_pre_ping=CONFIGURED)
serve(engine.connect, run, sqlstate)
