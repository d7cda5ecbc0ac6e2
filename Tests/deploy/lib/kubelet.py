"""Stands in for the kubelet, the container runtime and a volume provisioner.

It runs each pod as the API server describes it: commands, environment, volumes, user, probes and preStop hooks. A
container has its own mount and PID namespaces, and a root that holds only the programs, their libraries and /bin/sh.
Resource limits and seccomp profiles are not applied.
"""

import base64
import http.client
import os
import re
import shlex
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
import time
from pathlib import Path

import control_plane
from control_plane import run
from pod_network import Sandbox

ZONES = ["zone-a", "zone-b", "zone-c"]


def make_image(root, programs):
    for target, source in {**programs, "/bin/sh": "/bin/sh"}.items():
        libraries = {path: path for path in re.findall(r"(/\S+) \(0x", run("ldd", source))}
        for inside, outside in {target: source, **libraries}.items():
            copy = root / os.path.normpath(inside)[1:]
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(outside, copy)
    for directory in ("proc", "dev", "sys", "etc"):
        (root / directory).mkdir()
    (root / "etc/resolv.conf").touch()
    (root / "etc/nsswitch.conf").write_text("hosts: files dns\n")


def timestamp():
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


class Kubelet:
    def __init__(self, api, dns, directory, programs):
        self.api, self.directory = api, directory
        self.image, self.logs = directory / "image", directory / "logs"
        # The latest `Pod` with each name.
        self.pods = {}
        # The networks that new pods cannot reach, by pod name.
        self.unreachable = {}
        # Containers that crashed or had to be killed, and hooks that failed.
        self.errors = []
        self.logs.mkdir(parents=True)
        make_image(self.image, programs)
        (self.image / "etc/resolv.conf").write_text(dns.resolv_conf)
        for number, zone in enumerate(ZONES * 2):
            name, capacity = f"machine-{number}", {"cpu": "8", "memory": "32Gi", "pods": "10"}
            api.call("POST", "/api/v1/nodes", {
                "metadata": {"name": name, "labels": {"topology.kubernetes.io/zone": zone, "kubernetes.io/hostname": name}},
                "status": {"capacity": capacity, "conditions": [{"type": "Ready", "status": "True"}]}})
        threading.Thread(target=self._follow, daemon=True).start()

    def _follow(self):
        while True:
            for claim in self.api.call("GET", "persistentvolumeclaims")["items"]:
                if claim["status"]["phase"] == "Pending":
                    self._provision(claim)
            for described in self.api.call("GET", "pods")["items"]:
                name, uid = described["metadata"]["name"], described["metadata"]["uid"]
                known = self.pods.get(name)
                if known and known.uid == uid:
                    known.described = described
                elif described["spec"].get("nodeName"):
                    self.pods[name] = Pod(self, described)
            time.sleep(0.5)

    def _provision(self, claim):
        name = f"volume-{claim['metadata']['uid']}"
        self.api.request("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
            "capacity": claim["spec"]["resources"]["requests"], "accessModes": claim["spec"]["accessModes"],
            "hostPath": {"path": str(self.directory / name)},
            "claimRef": {key: claim["metadata"][key] for key in ("name", "namespace", "uid")}}})


class Pod:
    """Runs one pod, on its own thread, until the pod is deleted."""

    def __init__(self, kubelet, described):
        self.kubelet, self.api, self.described = kubelet, kubelet.api, described
        self.name, self.uid, self.spec = described["metadata"]["name"], described["metadata"]["uid"], described["spec"]
        self.security = self.spec["securityContext"]
        self.sandbox = Sandbox(kubelet.unreachable.get(self.name, []))
        self.volumes, self.containers = {}, {}
        self.is_ready = self.is_gone = False
        # Whether a deletion skips the hooks and SIGTERM, as if the machine had lost power.
        self.is_killed_on_deletion = False
        self._directory = kubelet.directory / self.sandbox.name
        self._projected, self._projected_at = {}, 0
        threading.Thread(target=self._run, daemon=True).start()

    def _run(self):
        self._report("Pending")
        for volume in self.spec["volumes"]:
            self.volumes[volume["name"]] = self._make_volume(volume)
        waiting = [(spec, "restartPolicy" not in spec) for spec in self.spec["initContainers"]]
        waiting += [(spec, False) for spec in self.spec["containers"]]
        blocking = None
        while "deletionTimestamp" not in self.described["metadata"]:
            self._update_secrets()
            if waiting and (blocking is None or blocking.has_succeeded()):
                spec, runs_once = waiting.pop(0)
                container = self.containers[spec["name"]] = Container(self, spec, runs_once)
                blocking = container if runs_once else None
            is_ready = all([container.supervise() for container in self.containers.values()]) and not waiting
            if is_ready != self.is_ready:
                self.is_ready = is_ready
                self._report("Running")
            time.sleep(0.2)
        self._terminate()

    def _terminate(self):
        self.is_ready = False
        deadline = time.monotonic() + self.described["metadata"]["deletionGracePeriodSeconds"]
        for container in reversed(self.containers.values()):
            if self.is_killed_on_deletion:
                container.kill()
            else:
                container.stop(deadline)
        self.sandbox.delete()
        self._report("Succeeded")
        self.is_gone = True
        self.api.request("DELETE", f"pods/{self.name}", {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def _report(self, phase):
        ready = {"type": "Ready", "status": str(self.is_ready), "lastTransitionTime": timestamp()}
        address = self.sandbox.address
        self.api.request("PATCH", f"pods/{self.name}/status", {
            "metadata": {"uid": self.uid},
            "status": {"phase": phase, "podIP": address, "podIPs": [{"ip": address}], "conditions": [ready]}})

    def field(self, path):
        """Returns a value of the downward API."""
        metadata = self.described["metadata"]
        if label := re.fullmatch(r"metadata\.labels\['(.*)'\]", path):
            return metadata["labels"].get(label[1], "")
        return {"metadata.name": self.name, "metadata.namespace": metadata["namespace"],
                "status.podIP": self.sandbox.address}[path]

    def _make_volume(self, volume):
        path = self._directory / volume["name"]
        if "persistentVolumeClaim" in volume:
            claim = self.api.call("GET", f"persistentvolumeclaims/{volume['persistentVolumeClaim']['claimName']}")
            path = self.kubelet.directory / claim["spec"]["volumeName"]
        path.mkdir(parents=True, exist_ok=True)
        if "emptyDir" in volume:
            size = volume["emptyDir"]["sizeLimit"].removesuffix("i")
            run("mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", path)
        os.chown(path, 0, self.security["fsGroup"])
        path.chmod(0o2775)
        if "projected" in volume:
            # The API server adds this volume for the service account.
            token = self.api.call("POST", f"serviceaccounts/{self.spec['serviceAccountName']}/token", {
                "spec": {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": self.name, "uid": self.uid}}})
            authority = self.api.call("GET", "configmaps/kube-root-ca.crt")["data"]["ca.crt"]
            self._project(path, {"token": token["status"]["token"].encode(), "ca.crt": authority.encode()}, 0o640)
        return path

    def _update_secrets(self):
        """Each pod sees a changed Secret at a different time, as in a real cluster."""
        if time.monotonic() < self._projected_at + 2 + 3 * int(self.name.rpartition("-")[2]):
            return
        self._projected_at = time.monotonic()
        for volume in self.spec["volumes"]:
            if secret := volume.get("secret"):
                data = self.api.call("GET", f"secrets/{secret['secretName']}")["data"]
                files = {item["path"]: base64.b64decode(data[item["key"]]) for item in secret["items"]}
                self._project(self.volumes[volume["name"]], files, secret["defaultMode"])

    def _project(self, path, files, mode):
        """Writes a new version of the files, and switches to it by replacing the link `..data`."""
        previous_files, previous = self._projected.get(path, (None, None))
        if files == previous_files:
            return
        version = Path(tempfile.mkdtemp(prefix="..", dir=path))
        version.chmod(0o2755)
        for name, data in files.items():
            (version / name).parent.mkdir(exist_ok=True)
            (version / name).write_bytes(data)
            (version / name).chmod(mode)
        (path / "..data_tmp").symlink_to(version.name)
        (path / "..data_tmp").rename(path / "..data")
        if previous:
            shutil.rmtree(previous)
        else:
            for entry in version.iterdir():
                (path / entry.name).symlink_to(f"..data/{entry.name}")
        self._projected[path] = (files, version)


class Container:
    def __init__(self, pod, spec, runs_once):
        self.pod, self.spec, self._runs_once = pod, spec, runs_once
        self.log = pod.kubelet.logs / f"{pod.name}.{pod.sandbox.name}.{spec['name']}.log"
        self._environment = {
            "PATH": "/usr/bin:/bin", "KUBERNETES_SERVICE_HOST": control_plane.ADDRESS,
            "KUBERNETES_SERVICE_PORT": str(control_plane.PORT),
            # The default seccomp profiles of containerd and CRI-O deny io_uring.
            "FILESTORE_IO_URING": "off"}
        for source in spec.get("envFrom", []):
            self._environment.update(pod.api.call("GET", f"configmaps/{source['configMapRef']['name']}")["data"])
        for variable in spec.get("env", []):
            self._environment[variable["name"]] = (
                pod.field(variable["valueFrom"]["fieldRef"]["fieldPath"]) if "valueFrom" in variable else variable["value"])
        self._start()

    def _start(self):
        root, security = self.pod.kubelet.image, self.pod.security
        steps = [["mount", "--bind", root, root], ["mount", "-t", "proc", "proc", root / "proc"],
                 ["mount", "--rbind", "/dev", root / "dev"], ["mount", "--rbind", "/sys", root / "sys"]]
        for mount in self.spec["volumeMounts"]:
            target = root / mount["mountPath"][1:]
            target.mkdir(parents=True, exist_ok=True)
            options = "bind,ro" if mount.get("readOnly") else "bind"
            steps.append(["mount", "-o", options, self.pod.volumes[mount["name"]], target])
        if self.spec["securityContext"]["readOnlyRootFilesystem"]:
            steps.append(["mount", "-o", "remount,bind,ro", root])
        variables = [f"{name}={value}" for name, value in self._environment.items()]
        steps.append([
            "exec", "setpriv", "--no-new-privs", "env", "-i", *variables, shutil.which("chroot"),
            f"--userspec=+{security['runAsUser']}:+{security['runAsGroup']}", f"--groups=+{security['fsGroup']}", root,
            *self.spec["command"], *self.spec.get("args", [])])
        script = " && ".join(shlex.join(map(str, step)) for step in steps)
        with open(self.log, "a") as log:
            self._process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.pod.sandbox.name}", "unshare", "--mount", "--pid", "--kill-child",
                 "sh", "-c", script], stdout=log, stderr=log, start_new_session=True)
        self._probes = {kind: Probe(self, self.spec[f"{kind}Probe"])
                        for kind in ("startup", "liveness", "readiness") if f"{kind}Probe" in self.spec}

    def _pid(self):
        """Returns the container's first process, or None."""
        pid = self._process.pid
        try:
            return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
        except (OSError, ValueError):
            return None

    def execute(self, command, seconds=120):
        """Runs a command in the container, like `kubectl exec`."""
        security = self.pod.security
        return subprocess.run(
            [shutil.which("nsenter"), f"--target={self._pid()}", "--mount", "--net", "--pid", "--root", "--wd",
             f"--setuid={security['runAsUser']}", f"--setgid={security['runAsGroup']}", *command],
            env=self._environment, capture_output=True, text=True, timeout=seconds)

    def has_succeeded(self):
        return self._runs_once and self._process.poll() == 0

    def supervise(self):
        """Runs the probes that are due, restarts the container if it has failed, and returns whether it is ready."""
        code = self._process.poll()
        if self._runs_once and code in (None, 0):
            return code == 0
        if code is not None:
            self._complain(f"exited with {code}")
            time.sleep(5)
            self._start()
            return False
        is_starting = "startup" in self._probes and not self._probes["startup"].is_passing
        for kind, probe in self._probes.items():
            if (kind == "startup") == is_starting and not probe.run_if_due() and kind != "readiness":
                self._complain(f"failed its {kind} probe")
                self.kill()
        return not is_starting and ("readiness" not in self._probes or self._probes["readiness"].is_passing)

    def stop(self, deadline):
        if self._process.poll() is not None:
            return
        if hook := self.spec.get("lifecycle", {}).get("preStop"):
            result = self.execute(hook["exec"]["command"], deadline - time.monotonic())
            if result.returncode != 0:
                self._complain(f"failed its preStop hook: {result.stderr}")
        self._signal(signal.SIGTERM)
        try:
            self._process.wait(60)
        except subprocess.TimeoutExpired:
            self._complain("ignored SIGTERM")
            self.kill()

    def kill(self):
        self._signal(signal.SIGKILL)
        self._process.wait()

    def _signal(self, number):
        """Waits for the container's own command first, because the setup before it would ignore SIGTERM."""
        while self._process.poll() is None:
            try:
                pid = self._pid()
                if Path(f"/proc/{pid}/cmdline").read_text().startswith(self.spec["command"][0]):
                    return os.kill(pid, number)
            except OSError:
                pass
            time.sleep(0.1)

    def _complain(self, text):
        self.pod.kubelet.errors.append(f"{self.log.stem} {text}")


class Probe:
    def __init__(self, container, spec):
        self._container, self._spec = container, spec
        self._due = time.monotonic() + spec.get("initialDelaySeconds", 0)
        self._failures = 0
        self.is_passing = False

    def run_if_due(self):
        """Returns False once the failure threshold is reached."""
        if time.monotonic() >= self._due:
            self._due = time.monotonic() + self._spec["periodSeconds"]
            self._failures = 0 if self._succeeds() else self._failures + 1
            self.is_passing = self._failures == 0 or self.is_passing and self._failures < self._spec["failureThreshold"]
        return self._failures < self._spec["failureThreshold"]

    def _succeeds(self):
        seconds = self._spec["timeoutSeconds"]
        try:
            if "exec" in self._spec:
                return self._container.execute(self._spec["exec"]["command"], seconds).returncode == 0
            return self._get(self._spec["httpGet"], seconds)
        except (OSError, http.client.HTTPException, subprocess.TimeoutExpired):
            return False

    def _get(self, request, seconds):
        assert request["scheme"] == "HTTPS"
        port = {port["name"]: port["containerPort"] for port in self._container.spec["ports"]}[request["port"]]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        connection = http.client.HTTPSConnection(self._container.pod.sandbox.address, port, context=context, timeout=seconds)
        try:
            connection.request("GET", request["path"])
            response = connection.getresponse()
            response.read()
            return 200 <= response.status < 400
        finally:
            connection.close()
