"""A real Kubernetes control plane: etcd, the API server, the controller manager and the scheduler."""

import http.client
import json
import os
import secrets
import shutil
import ssl
import subprocess
import time

PACKAGES = ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "etcd=3.4.16"]
ADDRESS = "10.244.0.2"
PORT = 6443
CONTROLLERS = ("statefulset,endpointslice,disruption,garbagecollector,serviceaccount,root-ca-cert-publisher,"
               "persistentvolume-binder,pvc-protection")


def install(prefix):
    """Installs the programs from conda-forge, unless `prefix` already has these versions."""
    stamp = prefix / "packages"
    if not stamp.exists() or stamp.read_text().split() != PACKAGES:
        assert shutil.which("micromamba"), "Kubernetes comes from conda-forge: install micromamba"
        subprocess.run(["micromamba", "create", "-q", "-y", "-p", prefix, "-c", "conda-forge", *PACKAGES], check=True)
        stamp.write_text(" ".join(PACKAGES))


def run(*command, **options):
    """Runs a command and returns its output. Raises AssertionError if it fails."""
    result = subprocess.run([str(word) for word in command], capture_output=True, text=True, **options)
    assert result.returncode == 0, f"{' '.join(map(str, command))}: {result.returncode}\n{result.stdout}{result.stderr}"
    return result.stdout


def wait_for(what, condition, seconds=300):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.5)
    return result


class ControlPlane:
    """Starts the programs, and points PATH and KUBECONFIG of this process at them. They end with its PID namespace."""

    def __init__(self, prefix, directory, namespace):
        self.namespace = namespace
        self._programs, self._directory = prefix / "bin", directory
        self._token = secrets.token_hex(16)
        directory.mkdir()
        (directory / "bin").mkdir()
        (directory / "bin/kubectl").symlink_to(self._programs / "kubectl")
        (directory / "tokens").write_text(f"{self._token},admin,1,system:masters\n")
        key, certificate, kubeconfig = directory / "key.pem", directory / "certificate.pem", directory / "kubeconfig"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate,
            "-subj", "/CN=kubernetes", "-addext", f"subjectAltName=IP:{ADDRESS}")
        self._context = ssl.create_default_context(cafile=certificate)
        kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {
                "server": f"https://{ADDRESS}:{PORT}", "certificate-authority": str(certificate)}}],
            "users": [{"name": "test", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}]}))
        os.environ.update(
            KUBECONFIG=str(kubeconfig), KUBECACHEDIR=str(directory / "cache"),
            PATH=f"{directory / 'bin'}:{os.environ['PATH']}")

        self._start("etcd", f"--data-dir={directory / 'etcd'}")
        self._start(
            "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={ADDRESS}",
            f"--advertise-address={ADDRESS}", f"--secure-port={PORT}", f"--tls-cert-file={certificate}",
            f"--tls-private-key-file={key}", f"--token-auth-file={directory / 'tokens'}", "--authorization-mode=RBAC",
            f"--service-account-key-file={key}", f"--service-account-signing-key-file={key}",
            "--service-account-issuer=https://kubernetes.invalid", "--service-cluster-ip-range=10.96.0.0/24",
            # Copies a node's zone to its pods.
            "--feature-gates=PodTopologyLabelsAdmission=true",
            # Without a real kubelet, nothing would remove the taint of a new node.
            "--disable-admission-plugins=TaintNodesByCondition")
        wait_for("the API server", self._is_ready)
        common = [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        self._start("kube-controller-manager", *common, f"--controllers={CONTROLLERS}", f"--root-ca-file={certificate}")
        self._start("kube-scheduler", *common)

    def _start(self, program, *arguments):
        with open(self._directory / f"{program}.log", "w") as log:
            subprocess.Popen([self._programs / program, *arguments], stdout=log, stderr=log)

    def _is_ready(self):
        try:
            return self.request("GET", "/readyz")[0] == 200
        except OSError:
            return False

    def request(self, method, path, body=None):
        """Returns the status and the body. A path without a leading slash is a core resource of the namespace."""
        if not path.startswith("/"):
            path = f"/api/v1/namespaces/{self.namespace}/{path}"
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        connection = http.client.HTTPSConnection(ADDRESS, PORT, context=self._context, timeout=60)
        try:
            connection.request(
                method, path, None if body is None else json.dumps(body),
                {"authorization": f"Bearer {self._token}", "content-type": kind})
            response = connection.getresponse()
            return response.status, response.read()
        finally:
            connection.close()

    def call(self, method, path, body=None):
        """Like `request`, but requires success and decodes the body."""
        status, data = self.request(method, path, body)
        assert status < 300, f"{method} {path}: {status} {data}"
        return json.loads(data)
