"""Reads a column whose type differs on the standby, without asyncpg's statement cache.

A new connection queries the catalog for the array's type between the description and the read, so these are separate transactions.
"""

import asyncio

import asyncpg


async def main() -> None:
    for _ in range(3):
        connection = await asyncpg.connect(statement_cache_size=0, server_settings={"fencepost.reads": "lagging"})
        rows = await connection.fetch("SELECT n, felt FROM moods")
        print(rows[0]["n"])
        await connection.close()


asyncio.run(main())
