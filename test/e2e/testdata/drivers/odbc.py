"""Works with psqlODBC and pyodbc's defaults, and prints what it sees. The arguments are further keys of the connection string."""
import os
import sys

import pyodbc

connection = pyodbc.connect(";".join([
    "Driver=PostgreSQL Unicode",
    "Server=" + os.environ["PGHOST"],
    "Port=" + os.environ["PGPORT"],
    "Database=" + os.environ["PGDATABASE"],
    "UID=" + os.environ["PGUSER"],
    "PWD=" + os.environ["PGPASSWORD"],
    *sys.argv[1:],
]))
cursor = connection.cursor()
cursor.execute("CREATE TABLE odbc_items (id int PRIMARY KEY, name text)")
connection.commit()

for i in range(10):
    # A cursor deallocates its statement when it gets another text, and prepares the next one under the same name.
    cursor.execute("INSERT INTO odbc_items VALUES (?, ?)", i, f"item {i}")
    print(cursor.execute("SELECT name FROM odbc_items WHERE id = ?", i).fetchall())
    try:
        cursor.execute("INSERT INTO odbc_items VALUES (?, 'again')", i // 2)
    except pyodbc.IntegrityError as error:
        print(error.args[0])
    with connection.cursor() as second:
        second.executemany("UPDATE odbc_items SET name = name || ? WHERE id = ?", [("!", i), ("?", 0)])
        connection.commit() if i % 3 else connection.rollback()

connection.autocommit = True
for i in range(3):
    print(cursor.execute("SELECT id, name FROM odbc_items WHERE id > ? ORDER BY id", i).fetchall())
    print(cursor.execute("DELETE FROM odbc_items WHERE id = ?", i).rowcount)
print([column.column_name for column in cursor.columns("odbc_items")])
cursor.execute("DROP TABLE odbc_items")
print("done")
