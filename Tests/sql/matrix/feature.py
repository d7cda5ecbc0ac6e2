"""Runs the steps of one script."""

import json
import re
import subprocess
import time

from client import Problem
from pgoutput import Decoder

from .limits import DIFFERENCE, ERROR
from .site import Failure

REQUEST = re.compile(r"(GET|PUT|PATCH|POST|DELETE) (/\S+)(?: (\{.*?\}))?(?: \| (.*))?")
SECONDARY_INDEX_SCAN = re.compile(r"Index (Only )?Scan (Backward )?(using|on) (?!\S*_pkey)")
TYPED_COLUMNS = {"bigint": "int64", "text": "text", "timestamptz": "timestamp"}
EVENTUALLY_SECONDS = 60


def table_description(statement):
    """Translates a simple CREATE TABLE for the row API, which creates tables in the typed format. Returns None for any other statement."""
    if not (match := re.fullmatch(r"create table (\w+) \((id bigint) primary key((?:, \w+ \w+)*)\)", statement)):
        return None
    columns = [column.split() for column in (match[2] + match[3]).split(", ")]
    return {"name": match[1], "primary_key": ["id"],
            "columns": [{"name": name, "type": TYPED_COLUMNS[kind], "nullable": name != "id"} for name, kind in columns]}


def decoded_changes(rows):
    """Returns the kind and the new values of each change in the messages of pgoutput, or the key of a deleted row."""
    decoder = Decoder()
    messages = [decoder.decode(bytes.fromhex(data[2:])) for data, in rows]
    return [[one.kind] if one.kind == "T" else [one.kind, *one.fields[-1]] for one in messages if one.kind in "IUDT"]


class Feature:
    """One script in one trial. It has a database of its own, except that typed tables exist only in the database `filestore`.

    There, the names of a feature's objects start with `prefix`. After a failure, `outcome` is set and no further step runs.
    """

    def __init__(self, script, name, trial):
        self.script, self.name, self.trial = script, name, trial
        self.identifier = re.sub(r"\W", "_", name)
        self.is_typed = name.endswith("/typed")
        self.database = "filestore" if self.is_typed else f"{self.identifier}_db"
        self.prefix = f"{self.identifier}_" if self.is_typed else ""
        self.outcome = None
        # For each renaming, the new name of each object.
        self.renamings = []
        self._variables = {"name": self.identifier}
        self._sessions = {}
        self._lasting_sessions = {}

    @property
    def main_table(self):
        return self._renamed("item")

    def session(self, role="admin"):
        """Returns a session that stays open until an event ends it, so that its plans and caches meet the other events."""
        if role not in self._sessions:
            self._sessions[role] = self.trial.site.connect(self.database, role)
        return self._sessions[role]

    def disconnect(self):
        """Closes the sessions that the script has not named."""
        while self._sessions:
            self._sessions.popitem()[1].close()

    def close(self):
        self.disconnect()
        for session in self._lasting_sessions.values():
            session.close()

    def run(self, phase):
        for step in self.script.phases[phase]:
            deadline = time.monotonic() + (EVENTUALLY_SECONDS if "eventually" in step.options else 0)
            while True:
                try:
                    self._check(step)
                    break
                except Failure as failure:
                    if failure.outcome.kind == ERROR or time.monotonic() > deadline:
                        raise Failure(failure.outcome.kind, failure.outcome.text, f"{step.place}: {failure.outcome.detail}") from None
                time.sleep(0.25)

    def _renamed(self, text):
        text = re.sub(r"\bitem", self.prefix + "item", text)
        for names in self.renamings:
            text = re.sub(r"\w+", lambda word: names.get(word[0], word[0]), text)
        return text

    def _expanded(self, step, text):
        if not {"source", "verbatim"} & step.options.keys():
            text = self._renamed(text)
        return re.sub(r"\$\{(\w+)\}", lambda name: self.trial.source_of(self) if name[1] == "source" else self._variables[name[1]], text)

    def _check(self, step):
        expected = step.expected and [self._expanded(step, line) for line in step.expected]
        try:
            lines = self._perform(step, self._expanded(step, step.text))
        except Failure as failure:
            if expected and expected[0].startswith("error ") and failure.outcome.text.startswith(expected[0].removeprefix("error ")):
                return
            raise
        if expected is not None and lines != expected:
            raise Failure(DIFFERENCE, step.claim, f"{step.text}\n    expected {expected}, but got {lines}")
        if "save" in step.options:
            self._variables[step.options["save"]], = lines

    def _perform(self, step, text):
        """Returns the lines of a step's result."""
        if text.startswith("$ "):
            target = self.trial.site.connection_string(self.database)
            return self.trial.site.shell(text[2:], DATABASE=self.database, TARGET=target).splitlines()
        if request := REQUEST.fullmatch(text):
            return self._request(step, *request.groups())
        if self.is_typed and (description := table_description(text)):
            return self._request(step, "POST", "/v1/tables", json.dumps(description), None)
        session = self._session_of(step)
        if text == "notifications":
            return session.notifications()
        rows = self._query_index(session, step, text) if "indexed" in step.options else session.rows(text)
        rows = decoded_changes(rows) if "pgoutput" in step.options else rows
        return [" | ".join("null" if value is None else value for value in row) for row in rows]

    def _session_of(self, step):
        if "source" in step.options:
            name, connect = "source", lambda: self.trial.connect_to_source(self)
        elif "session" in step.options:
            name, connect = step.options["session"], lambda: self.trial.site.connect(self.database)
        else:
            return self.session(step.options.get("as", "admin"))
        if name not in self._lasting_sessions:
            self._lasting_sessions[name] = connect()
        return self._lasting_sessions[name]

    def _query_index(self, session, step, query):
        session.rows("set enable_seqscan = off")
        plan = "\n".join(session.column(f"explain {query}"))
        if not SECONDARY_INDEX_SCAN.search(plan):
            raise Failure(DIFFERENCE, step.claim, f"{query} uses no index:\n{plan}")
        rows = session.rows(query)
        session.rows("reset enable_seqscan")
        return rows

    def _request(self, step, method, path, body, projection):
        headers = {name: self._expanded(step, value) for name, value in step.headers.items()}
        if self.database != "filestore":
            headers["fs-database"] = self.database
        try:
            response = self.trial.site.client(step.options.get("as", "admin")).using(headers).call(method, path, body and body.encode())
        except Problem as problem:
            raise Failure(ERROR, f"{problem.code} {problem.json['detail']}", f"{method} {path}") from None
        except ConnectionError as error:
            # A stream that fails after it has begun ends with the error.
            _, found, text = getattr(error.__cause__, "partial", b"").rpartition(b"error: {")
            problem = json.loads(b"{" + text) if found else {"code": "the connection was lost", "detail": error}
            raise Failure(ERROR, f"{problem['code']} {problem['detail']}", f"{method} {path}") from None
        if not projection:
            return []
        options = ["--slurp"] if "ndjson" in response.headers.get("content-type", "") else []
        command = ["jq", "--raw-output", "--compact-output", *options, "--arg", "etag", response.headers.get("etag", ""), projection]
        return subprocess.run(command, input=response.body or b"null", stdout=subprocess.PIPE, check=True).stdout.decode().splitlines()
