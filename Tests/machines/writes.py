"""The application of Tests/machines/run: it inserts rows, records each acknowledged one, and finds those that are lost."""

import contextlib
import hashlib
import re
import threading
import uuid

import psycopg

import guides
from machines import HOME, PLACE, require, wait_until

# The key of each acknowledged row, one on a line.
LEDGER = PLACE / "acknowledged"
PAUSE_SECONDS = 1


def connect(first_host=0):
    """Connects as the checklist says, trying the hosts from the one with this index."""
    options = psycopg.conninfo.conninfo_to_dict(re.search(r"'(host=.*?)'", guides.block("connect"), re.S)[1])
    hosts = options["host"].split(",")
    options["host"] = ",".join(hosts[first_host:] + hosts[:first_host])
    options["sslrootcert"] = str(HOME / options["sslrootcert"])
    options["password"] = (HOME / "app.token").read_text().strip()
    # Debian's psycopg.connect never gets past a silent host (findings/psycopg-stops-at-silent-host.sh), so libpq has to connect by itself.
    handle = psycopg.pq.PGconn.connect(psycopg.conninfo.make_conninfo(**options).encode())
    if handle.status != psycopg.pq.ConnStatus.OK:
        raise psycopg.OperationalError(psycopg.pq.error_message(handle))
    connection = psycopg.Connection(handle)
    connection.autocommit = True
    return connection


def value_of(key):
    return hashlib.sha256(key.encode()).hexdigest()


def retry(work):
    """Returns the result of `work` for a new connection, and repeats it while the cluster is unavailable."""
    def attempt():
        with contextlib.suppress(psycopg.OperationalError), connect() as connection:
            require(connection.pgconn.ssl_in_use, "the connection has no TLS")
            return [work(connection)]

    return wait_until(attempt, "the cluster serves SQL")[0]


def create_table():
    retry(lambda connection: connection.execute("create table if not exists orders (key text primary key, value text not null unique)"))
    LEDGER.touch()


def lost_keys(connection):
    """Returns the keys of the acknowledged rows that are missing or have a wrong value."""
    acknowledged = LEDGER.read_text().split()
    rows = dict(connection.execute("select key, value from orders").fetchall())
    return [key for key in acknowledged if rows.get(key) != value_of(key)]


def verify():
    lost = retry(lost_keys)
    total = len(LEDGER.read_text().split())
    require(not lost, f"{len(lost)} of {total} acknowledged writes are lost, such as {lost[:3]}")
    print(f"All {total} acknowledged writes are present.")


def show_that_losses_are_found():
    """Deletes one row and changes another, in a transaction that is rolled back."""
    deleted, changed = LEDGER.read_text().split()[:2]

    def plant(connection):
        with connection.transaction(force_rollback=True):
            connection.execute("delete from orders where key = %s", [deleted])
            connection.execute("update orders set value = 'wrong' where key = %s", [changed])
            return lost_keys(connection)

    require(retry(plant) == [deleted, changed], "the checker has not found exactly the two planted losses")
    print("The checker has found both planted losses.")


class Writers:
    """Three clients that write while the context is open. Each prefers another node. All must succeed at its start and its end."""

    def __init__(self):
        self.acknowledged = [0, 0, 0]
        self.is_stopped = threading.Event()
        self.is_hurried = threading.Event()
        self.unexpected_error = None
        self.threads = [threading.Thread(target=self.write, args=[index], daemon=True) for index in range(3)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.await_progress()
        return self

    def __exit__(self, kind, error, traceback):
        try:
            if not error:
                self.await_progress()
        finally:
            self.is_stopped.set()
        if not error:
            for thread in self.threads:
                thread.join()

    def write(self, index):
        while not self.is_stopped.is_set():
            try:
                with connect(index) as connection, LEDGER.open("a", buffering=1) as ledger:
                    while not self.is_stopped.is_set():
                        # The outcome of a failed insert is unknown, so its key is not used again.
                        key = uuid.uuid4().hex
                        connection.execute("insert into orders values (%s, %s)", [key, value_of(key)])
                        ledger.write(key + "\n")
                        self.acknowledged[index] += 1
                        if not self.is_hurried.is_set():
                            self.is_stopped.wait(PAUSE_SECONDS)
            except psycopg.OperationalError as error:
                print(f"writer {index} reconnects after {error.sqlstate or 'a failed connection'}: {str(error).splitlines()[0]}")
                self.is_stopped.wait(3 * PAUSE_SECONDS)
            except Exception as error:
                self.unexpected_error = error
                return

    def await_progress(self, writes=2):
        """Waits until each client has had this many more writes acknowledged."""
        goals = [count + writes for count in self.acknowledged]

        def is_reached():
            require(not self.unexpected_error, f"a writer got an error that allows no retry: {self.unexpected_error!r}")
            return all(count >= goal for count, goal in zip(self.acknowledged, goals))

        wait_until(is_reached, "all writers make progress", pause_seconds=0.01)

    @contextlib.contextmanager
    def at_full_speed(self):
        """Within this context, some writes have only just been acknowledged, and others are on their way."""
        self.is_hurried.set()
        self.await_progress(20)
        yield
        self.is_hurried.clear()
