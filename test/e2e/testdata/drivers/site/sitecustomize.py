"""Python runs this at its start. Collecting garbage is a third of the time that a short script with psycopg takes."""

import atexit
import gc

gc.set_threshold(200_000)
atexit.register(gc.freeze)
