"""An S3 server for tests. WEED names the program; otherwise it is taken from PATH, or installed from conda-forge with micromamba."""

import fcntl
import json
import os
import pathlib
import shutil
import subprocess
import tempfile
import time
import unittest
import urllib.request

from cluster import free_ports

PREFIX = pathlib.Path(__file__).resolve().parents[3] / ".build/seaweedfs"
ACCESS_KEY, SECRET_KEY = "tester", "se/cr+et:key"


def program():
    if found := os.environ.get("WEED") or shutil.which("weed"):
        return found
    PREFIX.parent.mkdir(exist_ok=True)
    with open(PREFIX.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (PREFIX / "bin/weed").exists():
            if not shutil.which("micromamba"):
                raise unittest.SkipTest("SeaweedFS is missing: set WEED, or install micromamba")
            subprocess.run(["micromamba", "create", "-qy", "-p", PREFIX, "-c", "conda-forge", "seaweedfs=4.18"], check=True)
    return PREFIX / "bin/weed"


class SeaweedFS:
    """A running server with one bucket, `backups`. `environment` has the variables for a client."""

    def __init__(self, add_cleanup):
        directory = tempfile.mkdtemp(prefix="filestore-s3-")
        add_cleanup(shutil.rmtree, directory)
        identity = {"name": "tester", "credentials": [{"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}], "actions": ["Admin"]}
        pathlib.Path(directory, "s3.json").write_text(json.dumps({"identities": [identity]}))
        names = [f"{part}.port{kind}" for part in ("master", "volume", "filer", "s3") for kind in ("", ".grpc")]
        self.ports = dict(zip(names, free_ports(len(names))))
        process = subprocess.Popen(
            [program(), "server", f"-dir={directory}", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-filer", "-s3", "-s3.config=s3.json",
             "-s3.port.iceberg=0", "-master.volumeSizeLimitMB=64", "-volume.max=100",
             *(f"-{name}={port}" for name, port in self.ports.items())],
            cwd=directory, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        add_cleanup(process.wait)
        add_cleanup(process.kill)
        url = f"http://127.0.0.1:{self.ports['s3.port']}"
        self.environment = {"AWS_ENDPOINT_URL": url, "AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY, "no_proxy": "*"}
        put = ["curl", "-sf", "--noproxy", "*", "-X", "PUT", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{ACCESS_KEY}:{SECRET_KEY}",
               "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]
        end = time.monotonic() + 180
        for request in ([f"{url}/backups"], ["-d", "ready", f"{url}/backups/ready"]):
            while subprocess.run(put + request, stdout=subprocess.DEVNULL).returncode != 0:
                assert time.monotonic() < end and process.poll() is None, "SeaweedFS did not start"
                time.sleep(0.2)

    def put(self, key):
        """Creates an object through the filer, which needs no signature."""
        request = urllib.request.Request(f"http://127.0.0.1:{self.ports['filer.port']}/buckets/backups/{key}", b"x", method="PUT")
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60).close()
