"""Tests certificate expiry, reloading, renewal, CA rotation and certificates from the operator's own CA."""

import base64
import concurrent.futures
import hashlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import tempfile
import time
import unittest

import marks
from cluster import FILESTORED, FSCLUSTER, Cluster, LocalCluster, encode, free_ports
from ledger import Ledger

TABLE = {"name": "t", "columns": [{"name": "k", "type": "text"}, {"name": "r", "type": "int64"}], "primary_key": ["k"]}
FAILURES = "filestore_certificate_reload_failures_total"


def openssl(*arguments, data=None):
    done = subprocess.run(["openssl", *map(str, arguments)], input=data, capture_output=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def count(bundle):
    return bundle.read_text().count("BEGIN CERTIFICATE")


def replace(path, data):
    """Replaces a file atomically, so that no client reads half of it."""
    temporary = path.with_name(path.name + ".test")
    temporary.write_bytes(data)
    temporary.replace(path)


class Machines(Cluster):
    """A cluster whose nodes can run from directories of their own, which `fscluster certs` cannot reach by files."""

    def __init__(self):
        super().__init__("certs")
        self.root = pathlib.Path(self.path)
        self.homes = {node: self.root for node in (1, 2, 3)}

    def move(self, node, keeps_copy=False):
        home = self.homes[node] = pathlib.Path(self.directory, f"machine{node}")
        shutil.copytree(self.root / f"n{node}", home / f"n{node}")
        shutil.copytree(self.root / "ca", home / "ca", ignore=shutil.ignore_patterns("*.key"))
        if not keeps_copy:
            shutil.rmtree(self.root / f"n{node}")

    def file(self, node, name):
        return self._folder(node) / name

    def _folder(self, node):
        return self.homes[node] / f"n{node}"

    def _variables(self, node):
        """The nodes keep their default history and constants."""
        return LocalCluster._variables(self, node)

    def served(self, node):
        """Returns the certificate that a node presents, in DER."""
        return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", self.ports[node - 1]), timeout=30))

    def stored(self, node):
        return openssl("x509", "-in", self.file(node, "node.pem"), "-outform", "DER")

    def problems(self, via=1):
        return "\n".join(self.call("GET", "/v1/cluster", node=via).json["limits"])

    def expiry(self, node, certificate):
        return self.metric(node, f'filestore_certificate_expiry_timestamp_seconds{{certificate="{certificate}"}}')

    def connect(self, node, certificate=None, authority=None):
        context = ssl.create_default_context(cafile=authority or self.root / "ca/nodes.pem")
        if certificate:
            context.load_cert_chain(*certificate[:2])
        return http.client.HTTPSConnection("127.0.0.1", self.ports[node - 1], context=context, timeout=30)


def status_of(connection, token=None):
    connection.request("GET", "/v1/certificates", headers={"authorization": f"Bearer {token}"} if token else {})
    response = connection.getresponse()
    response.read()
    return response.status


class Writers(Ledger):
    """One writer per node that follows the retry rules. Any other error, including a TLS error, is a failure.

    The writers have their own CA file and token, which the test updates when an operator would.
    """

    def __init__(self, cluster):
        super().__init__(cluster, (1, 2, 3))
        self.token = cluster.token
        self.authority = pathlib.Path(cluster.directory, "application.pem")
        self.trust_current_bundle()
        self.counts = dict.fromkeys((1, 2, 3), 0)

    def trust_current_bundle(self):
        replace(self.authority, (self.cluster.root / "ca/nodes.pem").read_bytes())

    def _write(self, first):
        node, connection = first, None
        while not self._stopped.wait(0.01):
            number = self.counts[first] + 1
            key = f"{first}-{number}"
            try:
                connection = connection or self.cluster.connect(node, authority=self.authority)
                headers = {"authorization": f"Bearer {self.token}", "idempotency-key": key}
                connection.request("PUT", f"/v1/tables/t/rows/{key}", json.dumps({"r": number}), headers)
                response = connection.getresponse()
                body = response.read()
                if response.status < 300:
                    self.acknowledged[key] = self.counts[first] = number
                    if number % 20:
                        continue
                elif json.loads(body)["retry"] == "never":
                    self.wrong.append(AssertionError(body))
            except (ConnectionError, ssl.SSLEOFError, http.client.HTTPException):
                pass
            except OSError as error:
                self.wrong.append(error)
            connection.close()
            node, connection = node % 3 + 1, None
        if connection:
            connection.close()

    def advance(self):
        """Waits until every writer has made a new connection and written through it."""
        wanted = {node: count + 25 for node, count in self.counts.items()}
        self.cluster.wait(lambda: self.wrong or all(self.counts[node] >= wanted[node] for node in wanted), "writes continue")
        assert not self.wrong, self.wrong[:3]


class CertificateTest(unittest.TestCase):
    def setUp(self):
        self.cluster = Machines()
        self.addCleanup(self.cluster.destroy, keep=bool(os.environ.get("FS_KEEP")))
        self.root, self.scratch = self.cluster.root, pathlib.Path(self.cluster.directory)

    def start(self):
        self.cluster.start()
        self.cluster.wait_ready()

    def fscluster(self, *arguments, code=0, directory=None):
        done = subprocess.run(
            [FSCLUSTER, *map(str, arguments), "--directory", directory or self.root], stdin=subprocess.DEVNULL, capture_output=True,
            text=True, timeout=180)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done

    def certs(self, *arguments, **options):
        return json.loads(self.fscluster("certs", *arguments, "--json", **options).stdout)

    def states(self, outcomes):
        return {one["name"]: one["state"] for one in outcomes}

    def check(self, node):
        """Returns why a node would not start, or an empty string."""
        done = subprocess.run([FILESTORED, "--check", "--config", self.cluster.file(node, "config.yaml")], capture_output=True, text=True)
        return done.stderr if done.returncode else ""


class CertificateRenewal(CertificateTest):
    def test_expiry_is_reported_and_renewal_needs_no_restart(self):
        cluster = self.cluster
        cluster.move(2, keeps_copy=True)
        cluster.move(3)
        self.start()
        self.assertEqual(self.certs("status")["problems"], [])
        for certificate in ("node", "node-ca", "client-ca"):
            self.assertAlmostEqual(cluster.expiry(2, certificate), time.time() + 3650 * 86400, delta=3600)

        renewed = self.certs("renew", "n1", "n2", "--expires", "10m", "--host", "lb.example.com", "*.db.example.com", "10.1.2.3")
        self.assertEqual(self.states(renewed), {"n1": "loaded", "n2": "loaded"})
        self.assertAlmostEqual(cluster.expiry(2, "node"), time.time() + 600, delta=300)
        cluster.wait(lambda: "n2: its certificate expires in" in cluster.problems(3), "the status warns")
        self.assertIn("certs renew n2", self.fscluster("status", "--verbose", code=3).stdout)
        self.assertIn("a certificate expires soon", cluster.log_end(2, 1000))
        self.assertEqual(self.states(self.certs("status", code=3)["certificates"])["n2"], "expiring")

        keys = {node: cluster.file(node, "node.key").read_bytes() for node in (1, 2, 3)}
        renewed = self.certs("renew", "--remove-host", "10.1.2.3")
        self.assertEqual(self.states(renewed), {"n1": "loaded", "n2": "loaded", "n3": "loaded", "admin": "written"})
        for node in (1, 2, 3):
            self.assertEqual(cluster.served(node), cluster.stored(node))
            self.assertNotEqual(cluster.file(node, "node.key").read_bytes(), keys[node])
            self.assertEqual(cluster.file(node, "node.key").stat().st_mode & 0o777, 0o600)
            self.assertEqual(self.check(node), "")
        context = ssl.create_default_context(cafile=self.root / "ca/nodes.pem")
        for name in ("lb.example.com", "a.db.example.com"):
            context.wrap_socket(socket.create_connection(("127.0.0.1", cluster.ports[1])), server_hostname=name).close()
        with self.assertRaises(ssl.SSLCertVerificationError):
            context.wrap_socket(socket.create_connection(("127.0.0.1", cluster.ports[1])), server_hostname="10.1.2.3")
        cluster.wait(lambda: "certificate" not in cluster.problems(), "the warning ends")

    def test_a_renewal_does_not_write_through_links_in_the_folder_of_a_node(self):
        victim = self.scratch / "victim"
        victim.write_text("unchanged")
        for name in ("node.pem.staging", "node.pem.staging.new"):
            self.cluster.file(1, name).symlink_to(victim)
        self.certs("renew", "n1", "--offline")
        self.assertEqual((victim.read_text(), self.check(1)), ("unchanged", ""))

    def test_host_names_can_be_given_at_creation(self):
        made = self.scratch / "named"
        self.fscluster("init", "--node", "127.0.0.1:1", "--host", "lb.example.com", directory=made)
        self.assertIn(b"DNS:lb.example.com", openssl("x509", "-in", made / "n1/node.pem", "-noout", "-ext", "subjectAltName"))
        self.assertIn("Omit the port", self.fscluster("certs", "renew", "--host", "lb:7101", code=2).stderr)

    @marks.full
    def test_expired_certificates_can_be_replaced_on_running_and_stopped_nodes(self):
        cluster = self.cluster
        cluster.move(2)
        cluster.move(3)
        self.start()
        self.certs("renew", "n2", "n3", "--expires", "10s")
        cluster.wait(lambda: all(f"n{node}: its certificate has expired" in cluster.problems() for node in (2, 3)), "both have expired")
        cluster.stop(3)
        self.assertIn("fscluster certs renew n3", self.check(3))
        self.assertEqual(self.states(self.certs("renew", "n2", "n3", code=1)), {"n2": "loaded", "n3": "failed"})

        request = self.scratch / "n3.csr"
        request.write_text(self.fscluster("certs", "request", "n3", directory=cluster.homes[3]).stdout)
        cluster.file(3, "node.pem").write_text(self.fscluster("certs", "sign", request).stdout)
        cluster.start(3)
        cluster.wait_ready()
        self.assertEqual(self.certs("status")["problems"], [])
        remote = subprocess.check_output(
            [FSCLUSTER, "certs", "status", "--endpoints", cluster.url(3, ""), "--ca", self.root / "ca/nodes.pem", "--token", cluster.token],
            text=True)
        self.assertRegex(remote, r"node-ca +valid .*\nclient-ca +valid .*\nn3 +valid ")

        other = Machines()
        self.addCleanup(other.destroy, keep=False)
        self.assertIn("the request is for cluster", self.fscluster("certs", "sign", request, directory=other.root, code=2).stderr)

    @marks.full
    def test_restart_stops_no_node_that_could_not_start_again(self):
        self.addCleanup(self.fscluster, "stop", "--force")
        self.fscluster("start")
        self.certs("renew", "n2", "--expires", "5s")
        self.cluster.wait(lambda: "has expired" in self.check(2), "the certificate has expired")
        self.assertIn("certs renew n2", self.fscluster("restart", code=2).stderr)
        self.assertEqual(self.fscluster("start", "n1", "n3").stdout.count("already running"), 2)
        self.assertTrue(self.cluster.served(2))

        self.fscluster("stop")
        self.assertEqual(set(self.states(self.certs("renew")).values()), {"written"})
        self.fscluster("start")
        self.fscluster("restart", "n2")


@marks.full
class CertificateReloading(CertificateTest):
    """One node is enough here, because reloading needs no quorum."""

    def start(self):
        self.cluster.start(1)
        self.cluster.wait(lambda: self.cluster.http1(1, "/healthz")[0] == 200, "n1 responds")

    def issue(self, cluster_id=None, node="n1", authority=None, usage="serverAuth,clientAuth", expired=False):
        """Returns the contents of a new certificate and key."""
        names = f"subjectAltName=URI:filestore://{cluster_id or self.cluster.id}/node/{node},IP:127.0.0.1"
        authority = authority or (str(self.root / "ca/nodes.pem"), str(self.root / "ca/nodes.key"))
        made = self.cluster.make_certificate(os.urandom(4).hex(), authority, expired, f"extendedKeyUsage={usage}\n{names}")
        return [pathlib.Path(path).read_bytes() for path in made[:2]]

    def signed_update(self, files, key=None, node="n1", cluster_id=None):
        """Returns a body for `PUT /v1/certificates`, signed for the current nonce."""
        nonce = self.cluster.call("GET", "/v1/certificates").json["nonce"]
        digests = [hashlib.sha256(files[name].encode()).hexdigest() if name in files else "-"
                   for name in ("certificate", "nodes_authority", "clients_authority")]
        message = "\n".join(["filestore certificate update 1", cluster_id or self.cluster.id, node, nonce, *digests])
        return files | {"signature": encode(openssl("dgst", "-sha256", "-sign", key or self.root / "ca/nodes.key", data=message.encode()))}

    def test_a_node_serves_while_its_certificate_files_hang(self):
        cluster = self.cluster
        self.start()
        update, path = self.signed_update({}), cluster.file(1, "node.pem")
        contents, pipe, writers = path.read_bytes(), cluster.file(1, "pipe"), []
        os.mkfifo(pipe)
        pipe.replace(path)
        # Opening fails until the node has opened the pipe. The node's read then blocks until the pipe is closed.
        cluster.wait(lambda: writers.append(os.open(path, os.O_WRONLY | os.O_NONBLOCK)) or True, "the node reads the file")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            try:
                self.assertEqual(cluster.http1(1, "/healthz")[0], 200)
                calls = [pool.submit(cluster.call, "PUT", "/v1/certificates", update) for _ in range(2)]
                self.assertEqual(next(concurrent.futures.as_completed(calls)).result().status, 409, "only one update may wait")
            finally:
                replace(path, contents)
                os.close(writers[0])
        self.assertEqual(sorted(call.result().status for call in calls), [204, 409])

    def test_unusable_files_are_reported_and_the_old_ones_stay_in_use(self):
        cluster = self.cluster
        self.start()
        paths = [cluster.file(1, "node.pem"), cluster.file(1, "node.key"), self.root / "ca/clients.pem"]
        good, served = [path.read_bytes() for path in paths], cluster.served(1)
        cases = [
            ("does not belong to", [self.issue()[0]]),
            ("does not belong to", [good[0], openssl("genpkey", "-algorithm", "RSA")]),
            ("no PEM certificate", [good[0][:300]]),
            ("certificate 2 is truncated", [*good[:2], good[2] + good[2][:300]]),
            ("the certificate is for n2", self.issue(node="n2")),
            ("is for cluster aaaa", self.issue(cluster_id="a" * 32)),
            ("unable to get local issuer", self.issue(authority=cluster.make_authority("stranger"))),
            ("serverAuth and clientAuth", self.issue(usage="serverAuth")),
            ("has expired", self.issue(expired=True)),
        ]
        for reason, contents in cases:
            with self.subTest(reason):
                before = cluster.metric(1, FAILURES)
                for path, data in zip(paths, contents + good[len(contents):]):
                    path.write_bytes(data)
                cluster.processes[1].send_signal(signal.SIGHUP)
                cluster.wait(lambda: cluster.metric(1, FAILURES) > before, "the failure is counted")
                self.assertIn(reason, cluster.call("GET", "/v1/certificates").json["reload_error"])
                self.assertEqual(cluster.served(1), served)
                self.assertNotEqual(self.check(1), "")
        self.assertNotIn("encryption", cluster.log_end(1, 1000))

    def test_changed_files_are_loaded_without_a_signal(self):
        cluster = self.cluster
        # The layout of a Kubernetes volume, in which one symbolic link switches all files.
        for version, contents in enumerate((self.issue(), self.issue())):
            cluster.file(1, f"v{version}").mkdir()
            for name, data in zip(("node.pem", "node.key"), contents):
                cluster.file(1, f"v{version}/{name}").write_bytes(data)
        cluster.file(1, "..data").symlink_to("v0")
        for name in ("node.pem", "node.key"):
            cluster.file(1, name).unlink()
            cluster.file(1, name).symlink_to(f"..data/{name}")
        super().start()
        cluster.file(1, "..new").symlink_to("v1")
        cluster.file(1, "..new").replace(cluster.file(1, "..data"))
        cluster.wait(lambda: cluster.served(1) == cluster.stored(1), "the second version is served")
        self.assertEqual(cluster.metric(1, FAILURES), 0)

        certificate, key = self.issue()
        cluster.file(1, "node.pem").write_bytes(certificate)
        cluster.wait(lambda: "n1: cannot reload its certificates" in cluster.problems(2), "the mismatch is reported")
        self.assertEqual(cluster.metric(1, FAILURES), 1)
        cluster.file(1, "node.key").write_bytes(key)
        cluster.wait(lambda: cluster.served(1) == cluster.stored(1) and "reload" not in cluster.problems(2), "the pair is loaded")

    def test_a_node_starts_after_a_crash_at_any_point_of_a_renewal(self):
        certificate, key = self.issue()
        self.cluster.file(1, "node.key.next").write_bytes(key)
        self.assertEqual(self.check(1), "")
        self.cluster.file(1, "node.pem").write_bytes(certificate)
        self.assertEqual(self.check(1), "")
        self.certs("renew", "n1")
        self.assertEqual(self.check(1), "")
        self.assertFalse(self.cluster.file(1, "node.key.next").exists())

    def test_a_node_starts_after_a_failed_update_of_its_certificate_and_its_ca(self):
        cluster = self.cluster
        cluster.move(1)
        self.start()
        authority, authority_key = cluster.make_authority("next")
        request = self.fscluster("certs", "request", "n1", directory=cluster.homes[1]).stdout
        certificate = openssl("x509", "-req", "-CA", authority, "-CAkey", authority_key, "-copy_extensions", "copy", data=request.encode())
        files = {"certificate": certificate.decode(), "nodes_authority": pathlib.Path(authority).read_text()}
        # A directory in the place of the temporary file makes the write of the certificate fail.
        cluster.file(1, "node.pem.new").mkdir()
        self.assertEqual(cluster.call("PUT", "/v1/certificates", self.signed_update(files)).status, 409)
        self.assertEqual(self.check(1), "")

    def test_an_update_stores_the_next_key_for_a_certificate_that_is_already_in_place(self):
        cluster = self.cluster
        self.start()
        public_key = self.scratch / "next.der"
        public_key.write_bytes(base64.urlsafe_b64decode(cluster.call("GET", "/v1/certificates").json["next_public_key"] + "=="))
        replace(cluster.file(1, "node.pem"), openssl(
            "x509", "-req", "-CA", self.root / "ca/nodes.pem", "-CAkey", self.root / "ca/nodes.key", "-copy_extensions", "copy",
            "-force_pubkey", public_key, data=self.fscluster("certs", "request", "n1").stdout.encode()))
        self.assertEqual(cluster.call("PUT", "/v1/certificates", self.signed_update({})).status, 204)
        self.assertEqual((self.check(1), cluster.served(1)), ("", cluster.stored(1)))

    def test_the_key_may_be_in_the_certificate_file_and_is_never_sent(self):
        cluster = self.cluster
        config, combined = cluster.file(1, "config.yaml"), cluster.file(1, "node.pem")
        config.write_text(config.read_text().replace("node.key", "node.pem"))
        combined.write_bytes(combined.read_bytes() + cluster.file(1, "node.key").read_bytes())
        self.certs("renew", "n1")
        cluster.move(1)
        self.start()
        self.assertEqual(self.states(self.certs("renew", "n1")), {"n1": "loaded"})
        self.assertEqual((self.check(1), cluster.served(1)), ("", cluster.stored(1)))
        self.assertNotIn(b"PRIVATE", cluster.call("GET", "/v1/certificates").body)

    def test_an_update_needs_a_fresh_signature_of_the_node_ca(self):
        cluster = self.cluster
        cluster.move(1)
        self.start()
        stranger, stranger_key = cluster.make_authority("stranger")
        bundle = (self.root / "ca/clients.pem").read_text() + pathlib.Path(stranger).read_text()

        def signed(text=bundle, **options):
            return self.signed_update({"clients_authority": text}, **options)

        def put(body, **options):
            return cluster.call("PUT", "/v1/certificates", body, **options).status

        forged = [
            signed(key=stranger_key), signed(key=self.root / "ca/clients.key"), signed(key=cluster.file(1, "node.key")),
            signed(node="n2"), signed(cluster_id="a" * 32), signed() | {"clients_authority": bundle + bundle},
            signed() | {"nodes_authority": bundle}, signed() | {"signature": "!"}]
        self.assertEqual([put(body) for body in forged], [403] * len(forged))
        self.assertEqual((put(signed(), token=None), put({}), put(signed("garbage"))), (401, 400, 400))
        self.assertEqual(count(cluster.homes[1] / "ca/clients.pem"), 1)

        token, update = cluster.make_token("admin", key=stranger_key), signed()
        self.assertEqual(cluster.call("GET", "/v1/certificates", token=token).status, 401)
        self.assertEqual(put(update), 204)
        self.assertEqual(cluster.call("GET", "/v1/certificates", token=token).status, 200)
        self.assertEqual(put(signed((self.root / "ca/clients.pem").read_text())), 204)
        self.assertEqual(put(update), 403, "an update cannot be replayed, even after the files have returned to their old state")


@marks.full
class CertificateRotation(CertificateTest):
    def test_no_request_fails_during_a_renewal_and_a_rotation(self):
        cluster = self.cluster
        cluster.move(2, keeps_copy=True)
        cluster.move(3)
        self.start()
        cluster.call("POST", "/v1/tables", TABLE)
        old = {name: (self.root / "ca" / name).read_bytes() for name in os.listdir(self.root / "ca")}
        old_token, by_token = cluster.token, cluster.connect(2)
        by_certificate = cluster.connect(2, cluster.make_certificate("alice"))
        self.assertEqual((status_of(by_token, old_token), status_of(by_certificate)), (200, 200))
        watched = self.enterContext(tempfile.TemporaryFile())
        watch = self.enterContext(subprocess.Popen(
            [FSCLUSTER, "status", "--watch", "--json", "--directory", self.root], stdout=watched, stderr=subprocess.PIPE))
        self.addCleanup(watch.kill)
        cluster.wait(lambda: os.fstat(watched.fileno()).st_size, "the Swift client has connected")

        with Writers(cluster) as writers:
            writers.advance()
            self.certs("renew", "--host", "lb.example.com")
            writers.advance()
            self.assertEqual(self.certs("rotate-ca")["phase"], "overlapping")
            writers.advance()
            writers.trust_current_bundle()
            writers.advance()
            self.assertEqual(self.certs("rotate-ca", "--switch")["phase"], "switched")
            writers.advance()
            self.assertEqual((status_of(by_token, old_token), status_of(by_certificate)), (200, 200))
            cluster.token = writers.token = self.fscluster("token", "--user", "admin").stdout.strip()
            writers.advance()
            self.assertEqual(self.certs("rotate-ca", "--finish")["phase"], "finished")
            writers.trust_current_bundle()
            writers.advance()
        self.assertEqual(writers.missing(1), [])

        self.assertEqual(status_of(by_token, old_token), 401, "the token was cached by this connection and by the node")
        self.assertRaises((ConnectionError, ssl.SSLEOFError), status_of, by_certificate)
        for connection in (by_token, by_certificate):
            connection.close()
        size = os.fstat(watched.fileno()).st_size
        cluster.wait(lambda: os.pread(watched.fileno(), 1 << 20, size).count(b"\n") >= 2, "the Swift client has reconnected")
        watch.kill()
        self.assertEqual(watch.stderr.read(), b"")
        self.assertEqual(sorted(os.listdir(self.root / "ca")), sorted(old))
        for node in (1, 2, 3):
            for name in ("nodes.pem", "clients.pem"):
                bundle = cluster.homes[node] / "ca" / name
                self.assertEqual((count(bundle), old[name] in bundle.read_bytes()), (1, False))
            self.assertIn(b"lb.example.com", cluster.served(node))
        cluster.kill_all()
        self.start()

    def test_a_rotation_waits_for_every_node_including_those_that_joined_by_token(self):
        cluster = self.cluster
        cluster.move(3)
        self.start()
        self.assertIn("no CA rotation", self.fscluster("certs", "rotate-ca", "--switch", code=2).stderr)
        early_token = self.fscluster("token", "--join").stdout.strip()
        cluster.stop(3)
        self.assertIn("incomplete on n3", self.fscluster("certs", "rotate-ca", code=1).stderr)
        key, bundle = (self.root / "ca/nodes.key").read_bytes(), (self.root / "ca/nodes.pem").read_bytes()
        self.fscluster("certs", "rotate-ca", "--switch", code=1)
        self.assertIn("still signs", self.fscluster("certs", "rotate-ca", "--finish", code=2).stderr)
        self.certs("rotate-ca", "--skip", "n3")
        self.assertEqual(((self.root / "ca/nodes.key").read_bytes(), (self.root / "ca/nodes.pem").read_bytes()), (key, bundle))
        cluster.start(3)
        cluster.wait_ready()
        self.assertIn("n3 trusts other CAs", self.fscluster("certs", "status", code=3).stdout)

        def join(token):
            cluster.ports.append(free_ports(1)[0])
            home = cluster.homes[len(cluster.ports)] = self.scratch / f"machine{len(cluster.ports)}"
            done = subprocess.run(
                [FSCLUSTER, "join", "--via", f"127.0.0.1:{cluster.ports[0]}", "--token", token, "--data", home, "--prepare",
                 "--address", f"127.0.0.1:{cluster.ports[-1]}"], capture_output=True, text=True, timeout=120)
            self.assertEqual(done.returncode, 0, done.stderr)
            self.assertEqual(count(home / "ca/nodes.pem"), 2)
            cluster.start(len(cluster.ports))
            cluster.wait(lambda: cluster.http1(len(cluster.ports), "/healthz")[0] == 200, "the new node responds")

        join(early_token)
        self.assertEqual(self.states(self.certs("rotate-ca", "--switch")["nodes"]), dict.fromkeys(("n1", "n2", "n3", "n4"), "loaded"))
        join(self.fscluster("token", "--join").stdout.strip())
        self.assertIn("--finish", self.fscluster("certs", "rotate-ca", code=2).stderr)
        self.assertEqual(len(self.certs("rotate-ca", "--finish")["nodes"]), 5)
        for node in cluster.homes:
            openssl("verify", "-CAfile", self.root / "ca/nodes.pem", cluster.file(node, "node.pem"))
        self.assertEqual(self.certs("status")["problems"], [])

    def test_a_key_in_a_ca_file_is_sent_to_no_other_machine(self):
        cluster = self.cluster
        cluster.move(3)
        bundle = self.root / "ca/clients.pem"
        bundle.write_bytes(bundle.read_bytes() + (self.root / "ca/clients.key").read_bytes())
        self.start()
        self.certs("rotate-ca", "--only", "nodes")
        joined = self.scratch / "joined"
        subprocess.run(
            [FSCLUSTER, "join", "--via", f"127.0.0.1:{cluster.ports[0]}", "--token", self.fscluster("token", "--join").stdout.strip(),
             "--data", joined, "--prepare", "--address", f"127.0.0.1:{free_ports(1)[0]}"], check=True, capture_output=True, timeout=120)
        self.assertEqual([home.name for home in (cluster.homes[3], joined) if "PRIVATE" in (home / "ca/clients.pem").read_text()], [])

    def test_links_with_a_node_of_the_old_ca_are_closed(self):
        cluster = self.cluster
        cluster.move(3)
        self.start()
        self.certs("rotate-ca", "--only", "nodes")
        for step in ("--switch", "--finish"):
            self.certs("rotate-ca", step, "--skip", "n3")
        for node in (1, 2):
            log = cluster.log_end(node, 1000).splitlines()
            for message in ("closed a connection", "lost the connection"):
                self.assertTrue([line for line in log if message in line and "no longer trusted" in line and "n3" in line], log)

        def states():
            return [one["state"] for one in cluster.call("GET", "/v1/nodes").json["nodes"]]

        cluster.wait(lambda: states() == ["up", "up", "down"], "only n3 is excluded, and the token is still valid")

    def test_expired_cas_are_replaced_offline(self):
        for kind in ("nodes", "clients"):
            bundle = self.root / f"ca/{kind}.pem"
            bundle.write_bytes(openssl("x509", "-in", bundle, "-key", bundle.with_suffix(".key"), "-days", 0))
        self.cluster.wait(lambda: "has expired" in self.check(1), "the CAs have expired")
        self.assertEqual(len(self.certs("status", "--offline", code=3)["problems"]), 2)
        self.assertIn("rotate-ca --offline", self.fscluster("certs", "renew", code=2).stderr)
        for step in ([], ["--switch"], ["--finish"]):
            self.certs("rotate-ca", "--offline", *step)
        self.start()
        self.assertEqual(self.certs("status")["problems"], [])

    def test_a_directory_without_nodes_is_rotated_offline(self):
        for node in (1, 2, 3):
            shutil.rmtree(self.root / f"n{node}")
        self.assertIn("--offline", self.fscluster("certs", "rotate-ca", code=1).stderr)
        own = pathlib.Path(self.cluster.make_authority("own")[0]).read_bytes()
        clients, key = self.root / "ca/clients.pem", self.root / "ca/nodes.key"
        clients.write_bytes(clients.read_bytes() + own)
        old_key, seen = key.read_bytes(), []
        for step in ([], [], ["--switch"], ["--switch"], ["--finish"]):
            phase = self.certs("rotate-ca", "--offline", *step)["phase"]
            seen.append((phase, count(self.root / "ca/nodes.pem"), count(clients), key.read_bytes() == old_key))
            openssl("verify", "-CAfile", clients, self.root / "client/admin.pem")
        self.assertEqual(seen, [("overlapping", 2, 3, True)] * 2 + [("switched", 2, 3, False)] * 2 + [("finished", 1, 2, False)])
        self.assertIn(own, clients.read_bytes())
        self.assertEqual(key.stat().st_mode & 0o777, 0o600)
        self.assertEqual(openssl("pkey", "-in", key, "-pubout"), openssl("x509", "-in", self.root / "ca/nodes.pem", "-noout", "-pubkey"))


@marks.full
class CertificatesOfOwnAuthority(CertificateTest):
    """A hierarchy made by the openssl program: an RSA root, and below it an intermediate CA."""

    def make(self, name, algorithm, issuer, *extensions):
        key, certificate = self.scratch / f"{name}.key", self.scratch / f"{name}.pem"
        signer = ["-CA", issuer[0], "-CAkey", issuer[1]] if issuer else []
        openssl("req", "-x509", "-config", "/dev/null", "-newkey", *algorithm.split(), "-noenc", "-keyout", key, "-subj", f"/CN={name}",
                "-days", 400, "-out", certificate, *signer, *(f for one in extensions for f in ("-addext", one)))
        return certificate, key

    def hierarchy(self, algorithm):
        extensions = ("basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign,digitalSignature")
        root = self.make("root", "rsa:3072", None, *extensions)
        return root, self.make("intermediate", algorithm, root, *extensions)

    def test_one_ca_without_its_key_serves_nodes_and_clients(self):
        cluster = self.cluster
        root, intermediate = self.hierarchy("ec -pkeyopt ec_paramgen_curve:P-384")
        (self.root / "ca/nodes.key").unlink()
        (self.root / "ca/nodes.pem").write_bytes(root[0].read_bytes())
        clients = self.root / "ca/clients.pem"
        clients.write_bytes(clients.read_bytes() + intermediate[0].read_bytes())
        cluster.file(2, "node.key").write_bytes(openssl("genpkey", "-algorithm", "RSA"))
        for node in (1, 2, 3):
            request = self.fscluster("certs", "request", f"n{node}", "--host", "lb.example.com").stdout
            leaf = openssl("x509", "-req", "-CA", intermediate[0], "-CAkey", intermediate[1], "-copy_extensions", "copy", "-days", 90,
                           data=request.encode())
            cluster.file(node, "node.pem").write_bytes(leaf)
            self.assertIn("intermediate CAs must follow", self.check(node))
            cluster.file(node, "node.pem").write_bytes(leaf + intermediate[0].read_bytes())
        self.start()
        self.assertEqual(cluster.call("POST", "/v1/tables", TABLE).status, 201, "tokens are still signed by ca/clients.key")
        self.assertEqual(self.certs("status")["problems"], [])
        self.assertIn(b"lb.example.com", cluster.served(2))
        self.assertIn("certs request", self.fscluster("certs", "renew", code=2).stderr)

        def get(certificate):
            return cluster.call("GET", "/v1/tables", token=None, certificate=certificate).status

        self.assertEqual(get(self.make("admin", "rsa:2048", intermediate, "extendedKeyUsage=clientAuth")), 200)
        self.assertRaises(ConnectionError, get, self.make("outsider", "rsa:2048", root, "extendedKeyUsage=clientAuth"))
        self.assertRaises(ConnectionError, get, (cluster.file(1, "node.pem"), cluster.file(1, "node.key")))

    def test_an_intermediate_ca_with_its_key_signs_certificates_and_tokens(self):
        for algorithm in ("rsa:4096", "ed25519"):
            with self.subTest(algorithm):
                self.setUp()
                cluster = self.cluster
                root, intermediate = self.hierarchy(algorithm)
                for kind in ("nodes", "clients"):
                    (self.root / f"ca/{kind}.pem").write_bytes(root[0].read_bytes() + intermediate[0].read_bytes())
                    (self.root / f"ca/{kind}.key").write_bytes(intermediate[1].read_bytes())
                self.certs("renew")
                cluster.move(2)
                self.start()
                self.assertEqual(self.states(self.certs("renew", "n2")), {"n2": "loaded"})
                connection = cluster.connect(2, authority=root[0])
                self.assertEqual(status_of(connection, self.fscluster("token", "--user", "admin").stdout.strip()), 200)
                self.assertEqual(status_of(connection, self.fscluster("token", "--join").stdout.strip()), 403, "a valid join token")
                connection.close()
                self.assertIn("intermediate CA", self.fscluster("certs", "rotate-ca", code=2).stderr)
                cluster.kill_all()
