"""The project's settings, plus an app whose migration fails."""

from settings import *

INSTALLED_APPS = [*INSTALLED_APPS, "failing"]
