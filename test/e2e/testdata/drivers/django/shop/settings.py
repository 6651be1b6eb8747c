"""The least that Django's test runner needs. libpq's variables say where the server is."""
import os

SECRET_KEY: str = "none"
USE_TZ: bool = True
DEFAULT_AUTO_FIELD: str = "django.db.models.AutoField"
INSTALLED_APPS: list[str] = ["django.contrib.contenttypes", "django.contrib.auth"]
DATABASES: dict[str, dict[str, str]] = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}
