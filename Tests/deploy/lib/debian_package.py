"""Installs a Debian package that only a deployment test needs."""

import os
import subprocess


def require(package):
    state = subprocess.run(["dpkg-query", "-W", "-f", "${db:Status-Status}", package], capture_output=True, text=True).stdout
    if state == "installed":
        return
    assert os.getuid() == 0, f"Missing package. As root: apt-get install --no-install-recommends {package}"
    subprocess.run(["apt-get", "update", "-qq"], check=True)
    subprocess.run(
        ["apt-get", "-o", "DPkg::Lock::Timeout=300", "install", "-y", "-qq", "--no-install-recommends", package],
        env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"}, check=True)
