"""The differences from PostgreSQL that are not faults. Each is either documented, or left open by PostgreSQL itself."""

from .differences import Remedy, Rules

EXCUSES = Rules()
rule = EXCUSES.rule
