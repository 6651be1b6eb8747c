"""DuckDB scans a table on several connections, which share an exported snapshot. The PG* variables name the server."""
import pathlib
import sys

import duckdb

extension = next(pathlib.Path(sys.prefix).rglob("postgres_scanner.duckdb_extension"))
db = duckdb.connect(config={"threads": 4})
db.execute(f"LOAD '{extension}'")
db.execute("SET pg_pages_per_task = 100")
db.execute("ATTACH '' AS pg (TYPE postgres, READ_ONLY)")
for _ in range(5):
    print(*db.execute("SELECT count(*), sum(id) FROM pg.scanned").fetchone())
