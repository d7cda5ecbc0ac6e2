"""A test of `fscluster migrate` with random steps, schema changes and interruptions. Docs/Internals/Random-migrations.md describes it.

    scenario.py      chooses the steps of one run, and the events between and within them
    advice.py        lists the errors that a step may report, and does what each of them says
    oracle.py        examines the databases whenever the application moves, and at the end
    application.py   writes concurrently, and remembers what was acknowledged
    changes.py       draws the schema and its changes, and repeats them in FileStore
    relay.py         holds a step at one of its statements
    servers.py       starts and interrupts the servers
"""


class Failure(Exception):
    """A broken promise of the migration. `kind` is the same for failures that probably have the same cause."""

    def __init__(self, kind, evidence=""):
        super().__init__(f"{kind}\n{evidence}".strip())
        self.kind = kind
