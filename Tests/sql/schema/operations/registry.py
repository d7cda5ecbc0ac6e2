"""The list of all operations."""

import enum
from dataclasses import dataclass
from typing import Callable


class Purpose(enum.Enum):
    """What an operation does. The mix of these changes in the course of a program."""

    BUILD = "adds to the schema"
    CHANGE = "changes or removes a part of the schema"
    ROWS = "reads or writes rows"
    SESSION = "changes the state of the session"


@dataclass(frozen=True)
class Operation:
    make: Callable
    purpose: Purpose
    weight: float
    features: tuple


OPERATIONS = []


def operation(purpose, weight, *features):
    """Registers an operation for the programs that have all these features. `weight` is relative to the others of its purpose."""

    def register(make):
        OPERATIONS.append(Operation(make, purpose, weight, features))
        return make

    return register
