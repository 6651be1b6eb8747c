"""Inserts orders through a pool of asyncpg, and prints "ok TICKET" or "failed SQLSTATE MESSAGE" for each."""

import asyncio

import asyncpg

INSERT = "INSERT INTO orders (driver, state, history, version, ticket) VALUES ('asyncpg', $1, $2, $3, nextval('tickets')) RETURNING ticket, state"


async def work(pool: asyncpg.Pool) -> None:
    while True:
        try:
            async with pool.acquire() as connection:
                ticket = await connection.fetchval(INSERT, "paid", ["new", "paid"], connection.get_server_version().major)
                print("ok", ticket, flush=True)
        except (asyncpg.PostgresError, asyncpg.InterfaceError) as error:
            print("failed", getattr(error, "sqlstate", None), repr(error), flush=True)
        await asyncio.sleep(0.01)


async def main() -> None:
    async with asyncpg.create_pool(min_size=2, max_size=2) as pool:
        await asyncio.gather(work(pool), work(pool))


asyncio.run(main())
