"""What the database must contain. The size of this state depends on the number of rows, not on the length of the run.

A *state* is `{table: {key: row}}`, where a row has the columns in `COLUMNS`. The functions and methods that check something
return a list of problems as text.
"""

import collections

# The first column is the key. Schema changes add and drop further columns of `orders`.
COLUMNS = {
    "registers": ("k", "v", "padding"),
    "accounts": ("k", "balance"),
    "customers": ("k", "balance"),
    "orders": ("k", "customer", "amount", "code"),
}
ACCOUNTS, OPENING_BALANCE = 200, 1000
CUSTOMERS, ORDERS = 100, 500


def register_row(key, value):
    """Returns the row that stores `value`. Its padding has up to about 1 KB and follows from the key and the value."""
    return {"k": key, "v": value, "padding": f"{key}:{value};" * ((key * 31 + value * 17) % 120 + 1)}


class Register:
    """A row of `registers` that only one client writes, one write at a time.

    Each write has the next sequence number, and a put stores that number as the value. The client must ensure that a write
    whose outcome is unknown cannot take effect after a later one has.
    """

    def __init__(self, key):
        self.key = key
        self.sequence = 0
        # The last value that is known to be stored, or None for no row, and its etag if that is known.
        self.value = self.etag = None
        # The values of the later writes that may have taken effect, by sequence number.
        self.in_doubt = {}
        # For each put that the feed may still deliver, whether it must.
        self._awaited = {}

    def begin(self, deletes=False):
        """Records a write before it is sent, and returns its sequence number."""
        self.sequence += 1
        self.in_doubt[self.sequence] = None if deletes else self.sequence
        if not deletes:
            self._awaited[self.sequence] = False
        return self.sequence

    def acknowledge(self, sequence, etag=None):
        self.value, self.etag = self.in_doubt[sequence], etag
        self.in_doubt = {later: value for later, value in self.in_doubt.items() if later > sequence}
        if sequence in self._awaited:
            self._awaited[sequence] = True

    def reject(self, sequence):
        """Records that the write has not taken effect and never will."""
        if self.in_doubt.pop(sequence) is not None and self._awaited.pop(sequence, None) is None:
            return [f"register {self.key}: write {sequence} was rejected, but is in the feed"]
        return []

    def observe(self, row, is_final=False):
        """Checks the result of a linearizable read. With `is_final`, no write in doubt can take effect after that read."""
        value = row and row["v"]
        problems = []
        if row and row != register_row(self.key, value):
            problems.append(f"register {self.key}: the row is damaged: {str(row)[:200]}")
        if value != self.value:
            sequence = next((sequence for sequence, written in self.in_doubt.items() if written == value), None)
            if sequence is not None:
                self.acknowledge(sequence)
            else:
                is_lost = value is None or self.value is not None and value < self.value
                cause = "an acknowledged write is lost" if is_lost else "a rejected, deleted or unknown write has appeared"
                problems.append(f"register {self.key}: {cause}: read {value}, expected {self.value}")
                self.value, self.etag = value, None
        for sequence in list(self.in_doubt) if is_final else ():
            problems += self.reject(sequence)
        return problems

    def observe_in_feed(self, value):
        """Checks a put that the feed has delivered."""
        if value not in self._awaited:
            return [f"register {self.key}: the feed has write {value}, which was rejected, is repeated or is out of order"]
        problems = self.missing_from_feed(before=value)
        self._awaited = {sequence: must for sequence, must in self._awaited.items() if sequence > value}
        return problems

    def missing_from_feed(self, before=float("inf")):
        return [f"register {self.key}: the feed lacks the acknowledged write {sequence}"
                for sequence, must in self._awaited.items() if must and sequence < before]


def broken_invariants(state):
    """Checks what every transaction preserves: the total of the accounts, the customers' balances, and unique codes."""
    problems = []
    total = sum(row["balance"] for row in state["accounts"].values())
    if (len(state["accounts"]), total) != (ACCOUNTS, ACCOUNTS * OPENING_BALANCE):
        problems.append(f"{len(state['accounts'])} accounts hold {total}, expected {ACCOUNTS * OPENING_BALANCE}")
    ordered = collections.Counter()
    for row in state["orders"].values():
        ordered[row["customer"]] += row["amount"]
    for key in sorted(ordered.keys() | state["customers"].keys()):
        balance = state["customers"].get(key, {}).get("balance")
        if balance != ordered[key]:
            problems.append(f"customer {key} has the balance {balance}, but orders for {ordered[key]}")
    if len({row["code"] for row in state["orders"].values()}) != len(state["orders"]):
        problems.append("two orders have the same code")
    return problems


def differences(expected, found):
    """Compares two states, and describes the first difference of each table."""
    problems = []
    for table, rows in expected.items():
        keys = sorted(key for key in rows.keys() | found[table].keys() if rows.get(key) != found[table].get(key))
        if keys:
            first, second = (str(side.get(keys[0]))[:80] for side in (found[table], rows))
            problems.append(f"{len(keys)} rows of {table} differ; row {keys[0]} is {first}, expected {second}")
    return problems


class Mirror:
    """A copy of the tables that is built from a change feed."""

    def __init__(self, registers):
        self.state = {table: {} for table in COLUMNS}
        self._registers = registers

    def apply(self, lines):
        """Applies and checks the lines between two checkpoints."""
        problems = []
        for line in sorted(lines, key=lambda line: (int(line["timestamp"]), "schema" not in line)):
            table = line["table"]
            if table not in COLUMNS:
                continue
            rows = self.state[table]
            if "schema" in line:
                if line["schema"] == "drop":
                    rows.clear()
                continue
            before, after = (row and {name: row[name] for name in COLUMNS[table]} for row in (line["before"], line["after"]))
            earlier = rows.pop(line["key"], None)
            if before != earlier:
                problems.append(
                    f"a change of {table} at {line['timestamp']} starts from {str(before)[:80]}, not from {str(earlier)[:80]}")
            if after:
                rows[line["key"]] = after
                if table == "registers":
                    problems += self._registers[line["key"]].observe_in_feed(after["v"])
        return problems
