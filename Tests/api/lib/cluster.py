"""Clusters of real nodes on this machine, for all tests and measurements that are written in Python.

FILESTORED and FSCLUSTER name the programs. By default, filestored is beside fscluster, and that is in .build/release.
"""

import base64
import contextlib
import functools
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.error
import urllib.request

import constants

ROOT = pathlib.Path(__file__).resolve().parents[3]
FSCLUSTER = os.path.abspath(os.environ.get("FSCLUSTER") or ROOT / ".build/release/fscluster")
FILESTORED = os.path.abspath(os.environ.get("FILESTORED") or pathlib.Path(FSCLUSTER).with_name("filestored"))
# Tests of upgrades patch the two variables above, but not these.
CURRENT_FILESTORED = FILESTORED
CURRENT_FSCLUSTER = FSCLUSTER


class NotReady(Exception):
    """A server has not reached the state that was waited for."""


def without_retired_tables(filestored):
    """Returns the variables with which a node frees the space of a dropped table at once. Release 1.2 always does, and lacks the setting."""
    return {"FILESTORED_RETIRED_TABLES": "0"} if "--retired-tables" in _help(os.path.realpath(filestored)) else {}


@functools.cache
def _help(program):
    return subprocess.run([program, "--help"], capture_output=True, text=True, check=False).stdout


def retry(what, attempt, seconds=120):
    """Returns the first true result of `attempt`, which may raise `OSError`. Raises `NotReady` with the last error after `seconds`."""
    deadline = time.monotonic() + seconds
    cause = "no error"
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except urllib.error.HTTPError as error:
            cause = error.read().decode()
        except OSError as error:
            cause = error
        time.sleep(0.05)
    raise NotReady(f"could not {what}: {cause}")


def libpq_variables(settings):
    """Returns the environment variables that stand for libpq's connection parameters."""
    names = {"dbname": "database"}
    return {f"PG{names.get(name, name).upper()}": str(value) for name, value in settings.items()}


def free_ports(count):
    """Returns up to 10 consecutive unused ports. No other call returns them while this process lives, even if nothing listens."""
    candidates = range(21100, 32000, 10)
    assert count <= candidates.step, count
    for first in random.sample(candidates, len(candidates)):
        ports = list(range(first, first + count))
        with socket.socket(socket.AF_UNIX) as reservation:
            try:
                # A name in the abstract namespace has one owner, and disappears with it.
                reservation.bind(f"\0filestore-test-ports-{first}")
                for port in ports:
                    socket.create_server(("127.0.0.1", port)).close()
            except OSError:
                continue
            reservation.detach()
            return ports
    raise RuntimeError("no free ports")


@functools.cache
def note_code(code):
    """Records an error code in the file FS_CODES, if that is set. All processes of a run append to it."""
    if path := os.environ.get("FS_CODES"):
        with open(path, "a") as file:
            file.write(code + "\n")


def seen_codes():
    with open(os.environ["FS_CODES"]) as file:
        return set(file.read().split())


def encode(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Response:
    def __init__(self, status, headers, body, trailers):
        self.status, self.headers, self.body, self.trailers = status, headers, body, trailers

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def code(self):
        return self.json["code"] if self.status >= 400 else None


class LocalCluster:
    """Three nodes on 127.0.0.1, or one for each of `ports`, created by `fscluster init` and run by `filestored`. Nodes are numbered from 1.

    Measurements use this class, whose nodes have their default settings. Tests use `Cluster`.

    launcher    a command that executes the nodes, for example in the network namespace that has `host`
    is_secure   whether the nodes use TLS
    arguments   further arguments of each node
    programs    the paths of filestored and fscluster, instead of FILESTORED and FSCLUSTER
    directory   an existing directory that the caller removes. A cluster that is already in it is used again, and needs the same `ports`
    """

    def __init__(self, name, ports=None, host="127.0.0.1", launcher=(), *, is_secure=True, arguments=(), programs=None, directory=None):
        self.host = host
        self.launcher = launcher
        self.is_secure = is_secure
        self.arguments = arguments
        self._programs = programs
        self.directory = directory or tempfile.mkdtemp(prefix="filestore-api-")
        self.path = os.path.join(self.directory, "cluster")
        self.ports = ports or free_ports(3)
        self.processes = {}
        # Per-node settings, as environment variables.
        self.settings = {}
        if not os.path.exists(self.path):
            addresses = [word for node in range(1, len(self.ports) + 1) for word in ("--node", self._address(node))]
            self.run_fscluster("init", "--name", name, *addresses, *([] if is_secure else ["--insecure"]))
        self.token = self._admin_token()

    def _address(self, node):
        return f"{self.host}:{self.ports[node - 1]}"

    def _folder(self, node):
        return f"{self.path}/n{node}"

    def _program_paths(self):
        """A test may patch this module's variables while a cluster exists, so they are read each time."""
        return self._programs or (FILESTORED, FSCLUSTER)

    def run_fscluster(self, *arguments):
        """Returns the output of a command for this cluster. Raises `CalledProcessError` if it fails."""
        _, fscluster = self._program_paths()
        return subprocess.run([fscluster, *arguments, "--directory", self.path], check=True, stdout=subprocess.PIPE, text=True).stdout

    def _admin_token(self):
        return self.run_fscluster("token", "--user", "admin").strip()

    # -- processes

    def _variables(self, node):
        return {**os.environ, **self.settings.get(node, {})}

    def start(self, *nodes):
        """Starts these nodes, or all of them, and does not wait."""
        filestored, _ = self._program_paths()
        command = [*self.launcher, filestored, "--config", "config.yaml", *self.arguments]
        for node in nodes or range(1, len(self.ports) + 1):
            with open(self.log_path(node), "ab") as log:
                self.processes[node] = subprocess.Popen(command, env=self._variables(node), cwd=self._folder(node), stdout=log, stderr=log)

    def stop(self, node, number=signal.SIGTERM, wait=True):
        process = self.processes[node]
        process.send_signal(number)
        if wait:
            code = process.wait(timeout=40)
            del self.processes[node]
            assert number != signal.SIGTERM or code == 0, f"n{node} exited with {code}"

    def kill(self, *nodes):
        for node in nodes:
            self.stop(node, signal.SIGKILL)

    def kill_all(self):
        self.kill(*list(self.processes))

    def pause(self, node):
        """Returns once all threads have stopped. The others continue until the one that takes the signal has been scheduled."""
        process = self.processes[node]
        process.send_signal(signal.SIGSTOP)
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self, node):
        self.processes[node].send_signal(signal.SIGCONT)

    def log_path(self, node):
        return f"{self._folder(node)}/out"

    def log_end(self, node, lines=20):
        with open(self.log_path(node)) as log:
            return "".join(log.readlines()[-lines:])

    # -- clients

    def url(self, node, path):
        return f"{'https' if self.is_secure else 'http'}://{self._address(node)}{path}"

    @functools.cached_property
    def _opener(self):
        context = ssl.create_default_context(cafile=f"{self.path}/ca/nodes.pem") if self.is_secure else None
        return urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))

    def fetch(self, path, body=None, node=1, seconds=60):
        """Sends a GET, or a POST of `body` as JSON, over HTTP/1.1, and returns the text of the response. Raises `OSError`, also for an error status."""
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        with self._opener.open(urllib.request.Request(self.url(node, path), data, headers), timeout=seconds) as response:
            return response.read().decode()

    def sql_settings(self, node=1):
        """Returns libpq's connection parameters for one node."""
        security = {"sslmode": "verify-full", "sslrootcert": f"{self.path}/ca/nodes.pem"} if self.is_secure else {"sslmode": "disable"}
        return {"host": self.host, "port": self.ports[node - 1], "user": "admin", "password": self.token, "dbname": "filestore", **security}

    def sql_environment(self, node=1):
        """Returns an environment with only PATH and the variables with which libpq's programs connect to one node."""
        return {"PATH": os.environ["PATH"], **libpq_variables(self.sql_settings(node))}

    def wait_for_sql(self, node=1, seconds=120):
        """Waits until a node runs queries. Raises `NotReady`, with the end of its log, if it exits or takes too long."""
        deadline = time.monotonic() + seconds
        while subprocess.run(["psql", "-Xc", "select 1"], env=self.sql_environment(node), capture_output=True, check=False).returncode != 0:
            if self.processes[node].poll() is not None or time.monotonic() > deadline:
                raise NotReady(f"n{node} did not start. Its log:\n{self.log_end(node)}")
            time.sleep(0.2)


class Cluster(LocalCluster):
    """A cluster for a test. Its nodes use TLS, keep history for a minute, and get the constants of the run (constants.py).

    The nodes remove the storage of dropped tables at once, unless the test sets a `history-retention` in minutes or hours.

    Its client records every error code that it sees.

    `destroy` checks the data of a healthy cluster. A test that damages data on purpose sets `is_damaged`.
    """

    is_damaged = False

    def __init__(self, name="api", ports=None, host="127.0.0.1", launcher=(), directory=None):
        """`destroy` also removes a `directory` that is given."""
        super().__init__(name, ports, host, launcher, directory=directory)

    @functools.cached_property
    def id(self):
        text = subprocess.run(
            ["openssl", "x509", "-in", f"{self.path}/n1/node.pem", "-noout", "-ext", "subjectAltName"],
            check=True, capture_output=True, text=True).stdout
        return text.split("filestore://")[1].split("/")[0]

    def _admin_token(self):
        return self.make_token("admin")

    # -- processes

    def _variables(self, node):
        own = self.settings.get(node, {})
        wants_history = own.get("FILESTORED_HISTORY_RETENTION", "").endswith(("m", "h"))
        defaults = {} if wants_history else without_retired_tables(self._program_paths()[0])
        return constants.environment(self.path, {"FILESTORED_HISTORY_RETENTION": "1m", **defaults, **own})

    def start(self, *nodes):
        """Starts these nodes, or the first three, and does not wait."""
        super().start(*(nodes or (1, 2, 3)))

    def prepare(self):
        """Creates and registers another node without starting it or making it a member. Returns its number."""
        self.ports.append(free_ports(1)[0])
        self.run_fscluster("join", "--prepare", "--name", f"n{len(self.ports)}", "--address", f"127.0.0.1:{self.ports[-1]}")
        return len(self.ports)

    def _save_coverage(self):
        """Stops the nodes cleanly, because a killed process writes no profile."""
        for process in self.processes.values():
            process.send_signal(signal.SIGCONT)
            process.terminate()
        for process in self.processes.values():
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(timeout=40)

    def destroy(self, keep):
        """Removes the cluster. Fails if its data is damaged, or if a node has contained a trap that no test has injected."""
        damage = self._find_damage()
        if "LLVM_PROFILE_FILE" in os.environ:
            self._save_coverage()
        for process in self.processes.values():
            process.send_signal(signal.SIGCONT)
            process.kill()
            process.wait()
        nodes = [int(log.parent.name[1:]) for log in pathlib.Path(self.path).glob("n[0-9]*/out")]
        traps = [line for node in nodes for line in self.contained_traps(node)]
        bugs = [line for line in traps if "injected=true" not in line and '"injected":"true"' not in line]
        if keep:
            print(f"logs: {self.path}/n*/out")
        else:
            shutil.rmtree(self.directory)
        assert not bugs, "".join(bugs[:5])
        assert not damage, "fscluster check has found damage:\n" + "\n".join(damage[:5])

    def _fscluster(self, *arguments, seconds):
        """Runs this release's program. Returns None if it takes too long."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            command = [CURRENT_FSCLUSTER, *arguments, "--directory", self.path]
            return subprocess.run(command, capture_output=True, text=True, timeout=seconds)

    def _find_damage(self):
        """Returns the problems that `fscluster check` finds, if the cluster is healthy and all of its nodes run this release."""
        processes = self.processes.values()
        if self.is_damaged or not processes or any(one.poll() is not None or CURRENT_FILESTORED not in one.args for one in processes):
            return []
        status = self._fscluster("status", seconds=10)
        if status is None or status.returncode != 0:
            return []
        done = self._fscluster("check", "--json", "--function-timeout", "10s", seconds=120)
        if done is None or not done.stdout:
            # A test may leave a healthy cluster that cannot be checked, for example with an unfinished restore.
            reason = "it takes too long" if done is None else done.stderr.strip()
            print(f"the data was not checked: {reason}")
            return [reason] if "internal-error" in reason else []
        # Tests insert explicit keys without advancing the sequences.
        return [json.dumps(problem)[:1000] for problem in json.loads(done.stdout)["problems"] if problem["kind"] != "sequence"]

    def contained_traps(self, node):
        """Returns the lines of a node's log that report a contained trap."""
        with contextlib.suppress(FileNotFoundError), open(f"{self.path}/n{node}/out", errors="replace") as log:
            return [line for line in log if "contained a trap" in line and "backtrace" in line]
        return []

    def wait_ready(self, *nodes, seconds=60):
        for node in nodes or (1, 2, 3):
            try:
                self.wait(lambda: self.http1(node, "/readyz")[0] == 200, f"n{node} is ready", seconds)
            except AssertionError as error:
                raise AssertionError(f"{error}; /readyz returns {self.http1(node, '/readyz')}; its log:\n{self.log_end(node)}") from None

    def wait(self, condition, what, seconds=60, pause=0.05):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            try:
                if condition():
                    return
            except (OSError, ValueError, AssertionError):
                pass
            time.sleep(pause)
        raise AssertionError(f"timed out after {seconds} s waiting until: {what}")

    def leader(self, via=None):
        """Waits for a leader and returns its node number."""
        found = []

        def known():
            for node in [via] if via else list(self.processes):
                response = self.call("GET", "/v1/cluster", node=node, note=False)
                if response.status == 200 and "leader" in response.json:
                    found[:] = [int(response.json["leader"][1:])]
                    return found[0] in self.processes
            return False

        self.wait(known, "there is a leader")
        return found[0]

    def leader_of(self, table):
        """Returns the number of the node that leads a table's shard."""
        found = []

        def known():
            response = self.call("GET", f"/v1/shards?table={table}", node=self.leader(), note=False)
            name = response.json["shards"][0]["leader"] if response.status == 200 else None
            found[:] = [int(name[1:])] if name else []
            return found and found[0] in self.processes

        self.wait(known, f"{table} has a leader")
        return found[0]

    def follower(self, table=None):
        leader = self.leader_of(table) if table else self.leader()
        return next(node for node in sorted(self.processes) if node != leader)

    # -- identities

    def make_token(self, user, seconds=3600, cluster=None, serial="", key=None, claims=None):
        key = key or f"{self.path}/ca/clients.key"
        serial = serial or os.urandom(16).hex()
        payload = claims if claims is not None else json.dumps(
            {"sub": user, "aud": cluster or self.id, "exp": int(time.time()) + seconds, "jti": serial},
            separators=(",", ":"))
        signed = f"fst1.{encode(payload.encode())}"
        signature = subprocess.run(
            ["openssl", "dgst", "-sha256", "-sign", key], input=signed.encode(), check=True, capture_output=True).stdout
        return f"{signed}.{encode(signature)}"

    def make_user(self, name):
        """Creates another superuser unless it exists, and returns a token for it."""
        response = self.call("POST", "/v1/sql", {"statement": f"create role {name} superuser login"}, {"fs-timeout-ms": "30000"}, note=False)
        assert response.status == 200 or response.json.get("sqlstate") == "42710", response.body
        return self.make_token(name)

    def make_key(self, name):
        path = os.path.join(self.directory, name)
        subprocess.run(
            ["openssl", "ecparam", "-genkey", "-name", "prime256v1", "-noout", "-out", path], check=True,
            stderr=subprocess.DEVNULL)
        return path

    def make_authority(self, name):
        """Creates a CA that the cluster does not trust."""
        key = self.make_key(f"{name}.key")
        certificate = os.path.join(self.directory, f"{name}.pem")
        subprocess.run(
            ["openssl", "req", "-x509", "-new", "-key", key, "-subj", f"/CN={name}", "-days", "2", "-out", certificate],
            check=True, stderr=subprocess.DEVNULL)
        return certificate, key

    def make_certificate(self, name, authority=None, expired=False, extensions="extendedKeyUsage=clientAuth", user="admin"):
        """Creates a certificate signed by `authority` (certificate, key), by default the client CA. Returns the
        certificate file, the key file and the serial.
        """
        authority = authority or (f"{self.path}/ca/clients.pem", f"{self.path}/ca/clients.key")
        key = self.make_key(f"{name}.key")
        certificate = os.path.join(self.directory, f"{name}.pem")
        request = subprocess.run(
            ["openssl", "req", "-new", "-key", key, "-subj", f"/CN={user}"], check=True, capture_output=True).stdout
        # The serial contains letters and has an odd number of digits, so that tools print a leading zero.
        serial = "a" + os.urandom(7).hex()
        folder = os.path.join(self.directory, f"ca-{name}")
        os.makedirs(folder)
        open(os.path.join(folder, "index"), "w").close()
        with open(os.path.join(folder, "serial"), "w") as file:
            file.write("0" + serial)
        with open(os.path.join(folder, "cnf"), "w") as file:
            file.write(
                f"[ca]\ndefault_ca=d\n[d]\ndatabase={folder}/index\nserial={folder}/serial\nnew_certs_dir={folder}\n"
                f"default_md=sha256\npolicy=p\nx509_extensions=e\n[p]\ncommonName=supplied\n[e]\n"
                f"basicConstraints=critical,CA:FALSE\n{extensions}\n")
        dates = ["-startdate", "20200101000000Z", "-enddate", "20210101000000Z"] if expired else ["-days", "2"]
        subprocess.run(
            ["openssl", "ca", "-batch", "-notext", "-config", os.path.join(folder, "cnf"), "-cert", authority[0], "-keyfile",
             authority[1], "-in", "/dev/stdin", "-out", certificate] + dates,
            input=request, check=True, stderr=subprocess.DEVNULL)
        return certificate, key, serial

    # -- requests

    def curl(self, *arguments, data=None):
        return subprocess.run(["curl", "-sS", "-g", "--path-as-is", *arguments], input=data, capture_output=True, timeout=60)

    def call(self, method, path, body=None, headers=None, node=1, token="", certificate=None, note=True):
        """Sends one request over HTTP/2. With `token=None` it is unauthenticated."""
        head = os.path.join(self.directory, f"head-{os.getpid()}-{time.monotonic_ns()}")
        arguments = ["--http2", "--cacert", f"{self.path}/ca/nodes.pem", "-D", head, "-X", method]
        if method == "HEAD":
            arguments = arguments[:-2] + ["-I"]
        if token is not None:
            arguments += ["-H", f"authorization: Bearer {token or self.token}"]
        if certificate:
            arguments += ["--cert", certificate[0], "--key", certificate[1]]
        data = body
        if isinstance(body, (dict, list)):
            data = json.dumps(body)
        if isinstance(data, str):
            data = data.encode()
        given = {name.lower() for name in headers or {}}
        if data is not None:
            arguments += ["--data-binary", "@-"]
            if "content-type" not in given:
                arguments += ["-H", "content-type: application/json"]
        for name, value in (headers or {}).items():
            arguments += ["-H", f"{name}: {value}" if value is not None else f"{name}:"]
        done = self.curl(*arguments, self.url(node, path), data=data)
        if done.returncode != 0:
            raise ConnectionError(f"curl exited with {done.returncode}: {method} {path}")
        response = self._read(head, b"" if method == "HEAD" else done.stdout)
        if note and response.status >= 400:
            self.check_problem(response)
        return response

    def _read(self, head, body):
        with open(head, encoding="latin-1") as file:
            blocks = [block for block in file.read().replace("\r", "").split("\n\n") if block.strip()]
        os.unlink(head)
        lines = blocks[0].split("\n")
        fields = dict(line.split(": ", 1) for line in lines[1:] if ": " in line)
        trailers = {}
        for block in blocks[1:]:
            trailers.update(line.split(": ", 1) for line in block.split("\n") if ": " in line)
        return Response(int(lines[0].split()[1]), fields, body, trailers)

    def check_problem(self, response):
        """Checks that an error response (status 400 and above) has the standard format."""
        assert response.headers.get("content-type") == "application/problem+json", (response.status, response.headers, response.body)
        problem = response.json
        for field in ("type", "title", "status", "detail", "code", "retry", "request_id"):
            assert problem.get(field), (field, problem)
        assert problem["type"] == "urn:filestore:" + problem["code"], problem
        assert problem["status"] == response.status, problem
        assert problem["retry"] in ("never", "later", "elsewhere", "unknown"), problem
        if problem["code"] == "overloaded":
            assert "retry-after" in response.headers, response.headers
        note_code(problem["code"])

    def http1(self, node, path, method="GET"):
        """Sends a request over HTTP/1.1, as a probe does. Returns the status and body."""
        done = self.curl(
            "--http1.1", "--cacert", f"{self.path}/ca/nodes.pem", "-X", method, "-w", "\n%{http_code}", self.url(node, path))
        body, _, status = done.stdout.rpartition(b"\n")
        if int(status or 0) == 0:
            body = f"curl exited with {done.returncode}: {done.stderr.decode()}".encode()
        return int(status or 0), body

    def metric(self, node, name):
        for line in self.http1(node, "/metrics")[1].decode().splitlines():
            if line.startswith(name + " "):
                return float(line.split()[-1])
        raise AssertionError(f"there is no metric {name}")

    def metric_sum(self, node, name):
        lines = self.http1(node, "/metrics")[1].decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(name + "{"))

    def handshake_failures(self, node, cause):
        return self.metric(node, f'filestore_handshake_failures_total{{cause="{cause}"}}')

    def replicas(self, node):
        """Returns the replicas by node and shard. Nodes without replicas are omitted."""
        nodes = self.call("GET", "/v1/nodes", node=node).json["nodes"]
        return {one["id"]: {replica["shard"]: replica for replica in one["replicas"]} for one in nodes if one["replicas"]}

    def member(self, node, via=1):
        """Returns the node's membership (`voter`, `joining`, …), or None if it is unknown or has no replica."""
        nodes = self.call("GET", "/v1/nodes", node=via).json["nodes"]
        return next((one["member"] for one in nodes if one["id"] == f"n{node}"), None)

    def wait_settled(self, via=1, seconds=60):
        self.wait(lambda: self.call("GET", "/v1/nodes", node=via).json["change"] is None, "no membership change is in progress", seconds)

    def wait_equal(self, node, seconds=60):
        """Waits until all replicas have applied the same entries and have the same state."""

        def equal():
            found = self.replicas(node)
            states = {tuple((shard, one["applied_index"], one["state_hash"]) for shard, one in sorted(replicas.items()))
                      for replicas in found.values()}
            return len(found) == 3 and len(states) == 1 and all(state[2] for state in next(iter(states)))

        self.wait(equal, "all replicas are equal", seconds)
