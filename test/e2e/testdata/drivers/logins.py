"""logins.py DRIVER FILE logs in as each line of the file says, and prints "in" or the SQLSTATE. DRIVER is a module, or a psql."""
import asyncio
import importlib
import re
import subprocess
import sys

driver = sys.argv[1]
# libpq keeps the SQLSTATE of a refused login to itself: its messages are sorted instead.
REASONS = {"password authentication failed": "password", "FATAL": "refused", "does not support SSL": "no TLS", "channel binding": "unbound"}


async def with_asyncpg(line):
    c = await importlib.import_module(driver).connect("postgres://?" + "&".join(line.split()))
    await c.fetchval("SELECT 1")
    await c.close()


for line in open(sys.argv[2]).read().splitlines():
    try:
        if driver == "asyncpg":
            asyncio.run(with_asyncpg(line))
        elif driver.endswith("psql"):
            done = subprocess.run([driver, "-Xwc", "SELECT 1", line], capture_output=True, text=True)
            if done.returncode:
                raise Exception(done.stderr)
        else:
            c = importlib.import_module(driver).connect(line)
            c.cursor().execute("SELECT 1")
            c.close()
        print("in")
    except Exception as e:
        print(getattr(e, "sqlstate", None) or next((word for text, word in REASONS.items() if text in str(e)), re.sub(r"[\d\s]+", " ", str(e))))
