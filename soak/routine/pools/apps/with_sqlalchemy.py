"""The application on SQLAlchemy with psycopg2."""

from sqlalchemy import Connection, create_engine
from sqlalchemy.exc import DBAPIError

from serving import CONFIGURED, INSERT, SELECT, serve


def run(connection: Connection, action: str, client: int, n: int) -> None:
    if action != "transaction":
        connection.execution_options(isolation_level="AUTOCOMMIT")
    if action != "write":
        connection.exec_driver_sql(SELECT, (client,))
    if action != "read":
        connection.exec_driver_sql(INSERT, (client, n))
    connection.commit()


def sqlstate(error: Exception) -> str | None:
    return error.orig.pgcode if isinstance(error, DBAPIError) else None


engine = create_engine("postgresql+psycopg2://", pool_pre_ping=CONFIGURED)
serve(engine.connect, run, sqlstate)
