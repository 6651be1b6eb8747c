# Runs the scripts in its arguments at once, and prints the errors of each. losses_test.go has their form.
# The first argument is psycopg or psycopg2.
import importlib
import sys
from concurrent.futures import ThreadPoolExecutor

driver = importlib.import_module(sys.argv[1])


def run(connection, step):
    if step == "BEGIN":
        connection.autocommit = False
    elif step == "COMMIT":
        connection.commit()
    elif step == "ROLLBACK":
        connection.rollback()
    else:
        connection.cursor().execute(step)


def errors_of(script):
    database, *steps = script.split(";")
    connection = driver.connect(dbname=database)
    connection.autocommit = True
    errors = []
    for step in steps:
        try:
            run(connection, step)
        except driver.Error as e:
            errors.append(e.diag.sqlstate or repr(e))
    connection.close()
    return " ".join(errors)


scripts = sys.argv[2:]
with ThreadPoolExecutor(len(scripts)) as threads:
    for errors in threads.map(errors_of, scripts):
        print(errors)
