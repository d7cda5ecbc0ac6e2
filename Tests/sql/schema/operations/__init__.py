"""The operations from which programs are made. Each takes the `Choices`, and returns one step or a list of steps.

An operation need not produce a valid statement, and never predicts an error. It raises `Inapplicable` if it finds no object.
"""

from . import access, constraints, hierarchies, objects, rewrites, row_api, session, tables, triggers, writes
from .registry import OPERATIONS

__all__ = ["OPERATIONS", "access", "constraints", "hierarchies", "objects", "rewrites", "row_api", "session", "tables", "triggers", "writes"]
