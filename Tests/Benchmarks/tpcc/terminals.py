"""Runs the mix of transactions with pgbench, and counts what the server has acknowledged."""

import collections
import dataclasses
import pathlib
import re
import signal
import subprocess
import tempfile
import time

from .population import NAME_SHIFT_OF_RUN
from .server import Failure, sections

# The weight of each script. One new-order in a hundred names an unused item and rolls back. It is a script of its own, so that
# pgbench's log shows which new-orders have committed.
MIX = {"new-order": 4455, "rejected new-order": 45, "payment": 4300, "order-status": 400, "delivery": 400, "stock-level": 400}
FOREVER_SECONDS = 1_000_000


def script(name):
    """Returns a section of transactions.sql with its macros expanded."""
    texts = sections("transactions.sql")

    def numbered(count, text):
        return [text.replace("{n}", str(number)) for number in range(1, int(count) + 1)]

    def expand(section):
        text = re.sub(r"LEAST\((\d+), (.+)\)", lambda match: f"least({', '.join(numbered(match[1], match[2]))})", texts[section])
        text = re.sub(r"INCLUDE\((.+)\)", lambda match: expand(match[1]), text)
        return re.sub(r"REPEAT\((\d+), (.+)\)", lambda match: "".join(numbered(match[1], expand(match[2]))), text)

    return expand(name)


def numbered_command(name, number):
    """Returns the statement or the meta command to which pgbench's messages refer by this number."""
    commands = re.findall(r"^ *(\\.*$|\w[\s\S]*?(?:;$|\\[ga]set$))", re.sub(r"^ *--.*", "", script(name), flags=re.M), re.M)
    return " ".join(commands[number].split())


def with_statements(errors):
    """Adds the failed statement to each of pgbench's messages that has its number."""
    def explain(line):
        number, position = (re.search(rf"\b{word} (\d+)", line[0]) for word in ("command", "script"))
        name = list(MIX)[int(position[1])]
        return f"{line[0]}\n    in {name}: {numbered_command(name, int(number[1]))}"

    return re.sub(r"^pgbench: (?=.*\bscript \d)(?=.*\bcommand \d).*", explain, errors, flags=re.M)


def variables(scale):
    """Returns the variables of the scripts. The masks and shifts are the constants A and C of NURand (clause 2.1.6)."""
    return {"warehouses": scale.warehouses, "items": scale.items, "customers": scale.customers, "last_names": scale.last_names,
            "item_mask": scale.mask(8191), "customer_mask": scale.mask(1023), "name_mask": scale.mask(255),
            "item_shift": 4211, "customer_shift": 389, "name_shift": NAME_SHIFT_OF_RUN}


@dataclasses.dataclass
class Outcome:
    """What the clients have seen. Outcomes can be added."""

    # The acknowledged transactions, by their names in MIX.
    completed: collections.Counter = dataclasses.field(default_factory=collections.Counter)
    # The attempts that failed with 40001 or 40P01.
    retries: int = 0
    # The clients that ended with another error or lost their connection. The last transaction of each may have committed.
    lost_clients: int = 0
    # pgbench's messages about both.
    errors: str = ""
    # When each new-order has ended, in seconds. As in the specification, those that were rolled back on purpose count too.
    new_order_times: list = dataclasses.field(default_factory=list, repr=False)

    def __add__(self, other):
        return Outcome(self.completed + other.completed, self.retries + other.retries, self.lost_clients + other.lost_clients,
                       self.errors + other.errors, self.new_order_times + other.new_order_times)

    def rate(self, seconds):
        """Returns the new-orders per second in the last `seconds` of the run."""
        start = max(self.new_order_times, default=0) - seconds
        return sum(moment > start for moment in self.new_order_times) / seconds


class Terminals:
    """Running clients, which are divided among `servers`. They end after `seconds`, or at `stop`.

    The clients get their home warehouses in turn. Without `has_home`, each transaction chooses one at random, so that a few clients
    use all. `rate` limits the transactions per second of all together. A client retries after 40001 and 40P01, and ends at any other error.
    Without `retries`, it reports those two errors, and continues with another transaction.
    """

    def __init__(self, servers, scale, clients, seconds=FOREVER_SECONDS, rate=None, has_home=True, retries=True):
        assert clients >= len(servers), "every server needs a client"
        self._temporary = tempfile.TemporaryDirectory(prefix="tpcc-")
        self._directory = pathlib.Path(self._temporary.name)
        for name in MIX:
            (self._directory / name).write_text(script(name), encoding="utf-8")
        command = ["pgbench", "--no-vacuum", "--protocol=prepared", f"--time={seconds}", f"--max-tries={0 if retries else 1}", "--verbose-errors", "--log",
                   *(f"--file={name}@{weight}" for name, weight in MIX.items()),
                   *(f"--define={name}={value}" for name, value in variables(scale).items()),
                   f"--define=has_home={has_home}", f"--define=servers={len(servers)}",
                   *([f"--rate={rate / len(servers)}"] if rate else [])]
        self._processes = []
        for position, server in enumerate(servers):
            count = len(range(position, clients, len(servers)))
            # Each client gets a thread, because pgbench blocks while it prepares a statement.
            with open(self._directory / f"errors-{position}", "w", encoding="utf-8") as errors:
                self._processes.append(subprocess.Popen(
                    [*command, f"--define=server={position}", f"--client={count}", f"--jobs={count}", server.url],
                    env=server.environment, cwd=self._directory, stdout=subprocess.DEVNULL, stderr=errors))

    def errors(self):
        """Returns the messages about errors so far."""
        return "".join(path.read_text(errors="replace") for path in sorted(self._directory.glob("errors-*")))

    def stop(self):
        """Lets every client finish its transaction, and returns the `Outcome`."""
        for process in self._processes:
            # pgbench's time limit is an alarm. It handles the signal from the time at which it creates its log.
            while process.poll() is None and not (self._directory / f"pgbench_log.{process.pid}").exists():
                time.sleep(0.01)
            process.send_signal(signal.SIGALRM)
        return self.wait(timeout=120)

    def wait(self, timeout=None):
        """Returns the `Outcome` once all clients have ended. Raises `Failure` if some could not start or do not end in time."""
        try:
            for process in self._processes:
                # 2 means that a client has ended with an error.
                if process.wait(timeout) not in (0, 2):
                    raise Failure(f"pgbench exited with {process.returncode}: {self.errors()[-2000:]}")
            return self._outcome()
        except subprocess.TimeoutExpired:
            raise Failure(f"a transaction has not ended after {timeout} s: {self.errors()[-2000:]}") from None
        finally:
            self.close()

    def close(self):
        """Kills the clients that still run, and removes their files."""
        for process in self._processes:
            process.kill()
            process.wait()
        self._temporary.cleanup()

    def _outcome(self):
        errors, names = self.errors(), list(MIX)
        outcome = Outcome(retries=errors.count(" got an error in command "), errors=errors,
                          lost_clients=sum(len(set(re.findall(r"error: client (\d+) ", path.read_text(errors="replace"))))
                                           for path in self._directory.glob("errors-*")))
        for log in self._directory.glob("pgbench_log.*"):
            for _, _, latency, script_number, second, microsecond, *_ in map(str.split, log.read_text().splitlines()):
                if not latency.isdigit():
                    # The transaction has failed, and was not retried.
                    continue
                name = names[int(script_number)]
                outcome.completed[name] += 1
                if name.endswith("new-order"):
                    outcome.new_order_times.append(int(second) + int(microsecond) / 1e6)
        return outcome
