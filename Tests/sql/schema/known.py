"""The faults of FileStore that have not been fixed. A search continues past them. Delete a rule together with its fault."""

from .differences import Remedy, Rules

KNOWN = Rules()
rule = KNOWN.rule
