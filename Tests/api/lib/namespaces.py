"""Network namespaces on one bridge, one for each site. They need root, `ip` and `nft`."""

import os
import shutil
import subprocess
import unittest


def ip(*arguments):
    subprocess.run(["ip", *arguments], check=True)


class Sites:
    """The addresses are in 198.18.0.0/15, which is reserved for tests (RFC 2544). Clients run outside, at `client_address`."""

    def __init__(self, add_cleanup, names):
        self.names = names
        self.bridge = f"fss{os.getpid()}"
        self.prefix = f"198.19.{os.getpid() % 256}"
        self.client_address = f"{self.prefix}.254"
        if not (shutil.which("ip") and shutil.which("nft")) or subprocess.run(["unshare", "--net", "true"], capture_output=True).returncode:
            raise unittest.SkipTest("network namespaces need root, ip and nft")
        ip("link", "add", self.bridge, "type", "bridge")
        add_cleanup(ip, "link", "del", self.bridge)
        ip("addr", "add", f"{self.client_address}/24", "dev", self.bridge)
        ip("link", "set", self.bridge, "up")
        for name in names:
            namespace = self.namespace(name)
            ip("netns", "add", namespace)
            add_cleanup(ip, "netns", "del", namespace)
            ip("link", "add", namespace, "type", "veth", "peer", "name", "eth0", "netns", namespace)
            ip("link", "set", namespace, "master", self.bridge, "up")
            ip("-n", namespace, "addr", "add", f"{self.address(name)}/24", "dev", "eth0")
            for device in ("eth0", "lo"):
                ip("-n", namespace, "link", "set", device, "up")

    def namespace(self, name):
        return f"{self.bridge}-{self.names.index(name)}"

    def address(self, name):
        return f"{self.prefix}.{self.names.index(name) + 1}"

    def launcher(self, name):
        """Returns the words that run a command at a site."""
        return ["ip", "netns", "exec", self.namespace(name)]

    def drop(self, name, addresses):
        """From now on, the packets between a site and exactly these addresses are lost."""
        chains = "".join(
            f"chain {hook} {{ type filter hook {hook} priority 0; {''.join(f'ip {field} {one} drop; ' for one in addresses)}}}\n"
            for hook, field in (("input", "saddr"), ("output", "daddr")))
        subprocess.run([*self.launcher(name), "nft", "-f", "-"], input=f"flush ruleset\ntable ip cut {{\n{chains}}}\n", text=True, check=True)
