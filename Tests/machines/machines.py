"""The virtual machines and the workstation of Tests/machines/run.

    workstation 10.0.0.100 ── bridge ── tap ── machine N, 10.0.0.N
    (a chroot, not emulated)                   QEMU ── root disk: an overlay on the base system
                                                    └─ nbdkit ── the disks `data`, `backups` and `canary`

All state is in the directory FS_MACHINES, so that each step can run in a process of its own.
"""

import contextlib
import os
import pathlib
import shlex
import signal
import subprocess
import time
import uuid

PLACE = pathlib.Path(os.environ["FS_MACHINES"])
SYSTEM = PLACE / "system"
WORKSTATION = PLACE / "workstation"
HOME = WORKSTATION / "home/ops"
# It only catches hangs. Emulation on a busy host is slow.
PATIENCE_SECONDS = 1200
DISK_BYTES = {"data": 8 << 30, "backups": 1 << 30, "canary": 2 << 20}
# These turn off checks of the kernel that are expensive to emulate, and that no unit depends on.
FASTER_EMULATION = "mitigations=off norandmaps init_on_alloc=0 audit=0 cryptomgr.notests tsc=reliable"


class Failure(Exception):
    pass


def require(condition, message):
    if not condition:
        raise Failure(message)


def wait_until(condition, description, pause_seconds=1):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (result := condition()):
        require(time.monotonic() < deadline, f"timed out waiting until {description}")
        time.sleep(pause_seconds)
    return result


def host(*command):
    # In a session of its own, a daemon survives the interruption of a step.
    subprocess.run([str(word) for word in command], stdin=subprocess.DEVNULL, start_new_session=True, check=True)


def workstation(script, check=True):
    """Runs a script as the user `ops`. Returns the finished process, with both of its outputs in `stdout`.

    Exported variables remain for the next script, as they would in one shell.
    """
    shell = ["bash", "-e", "-o", "pipefail", "-c", f". ~/.variables\n{script}\nstatus=$?; export -p >~/.variables; exit $status"]
    command = ["timeout", str(PATIENCE_SECONDS), "chroot", "--userspec=ops:ops", WORKSTATION, "env", "-i", "-C", "/home/ops",
               "HOME=/home/ops", "PATH=/usr/bin", "LANG=C.UTF-8", *shell]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    require(not check or done.returncode == 0, f"exit code {done.returncode} from:\n{script}\n{done.stdout}")
    return done


def start_workstation():
    """Creates the network and the workstation, which also serves the time."""
    host("ip", "link", "set", "lo", "up")
    host("ip", "link", "add", "machines", "type", "bridge")
    host("ip", "address", "add", "10.0.0.100/24", "dev", "machines")
    host("ip", "link", "set", "machines", "address", "52:54:00:00:01:00", "up")
    for name in ("workstation", "upper", "scratch"):
        (PLACE / name).mkdir()
    host("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={SYSTEM.resolve()}/root,upperdir={PLACE}/upper,workdir={PLACE}/scratch", WORKSTATION)
    host("mount", "-t", "proc", "proc", WORKSTATION / "proc")
    host("mount", "--rbind", "/dev", WORKSTATION / "dev")
    host("chroot", WORKSTATION, "install", "-o", "ops", "/dev/null", "/home/ops/.variables")
    # With -x, chronyd never sets the host's clock.
    host("chroot", WORKSTATION, "chronyd", "-x", "local stratum 8", "allow 10.0.0.0/24", "cmdport 0")


def is_running(pid):
    return os.path.exists(f"/proc/{pid}")


class Machine:
    def __init__(self, number):
        self.number = number
        self.address = f"10.0.0.{number}"
        self.node = f"n{number}"
        self.unit = f"filestored@n{number}"
        self.directory = PLACE / f"machine{number}"

    def run(self, script, check=True):
        """Runs a script on the machine as the user `ops`, like `workstation`."""
        return workstation(f"ssh {self.address} {shlex.quote('set -e; ' + script)}", check)

    def unit_property(self, name, unit=None):
        return self.run(f"sudo systemctl show --value --property {name} {unit or self.unit}").stdout.strip()

    def create(self):
        self.directory.mkdir()
        host("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", SYSTEM / "root.img", self.directory / "root")
        for disk, size in DISK_BYTES.items():
            host("truncate", "--size", size, self.directory / disk)
        for disk in ("data", "backups"):
            host("mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", self.directory / disk)
        host("ip", "tuntap", "add", f"tap{self.number}", "mode", "tap")
        host("ip", "link", "set", f"tap{self.number}", "master", "machines", "up")

    def start_disk(self, disk):
        """Serves a disk with a volatile write cache, and returns QEMU's options for it.

        Killing QEMU alone would lose only the guest's page cache, which a node does not use. nbdkit's cache holds each write
        until the guest flushes it. The host does not lose its power, so the filter `fua` spares it those flushes.
        """
        socket, pid_file = self.directory / f"{disk}.socket", self.directory / f"{disk}.pid"
        socket.unlink(missing_ok=True)
        host("env", f"TMPDIR={self.directory}", "nbdkit", "--unix", socket, "--pidfile", pid_file, "--filter=cache", "--filter=fua",
             "file", self.directory / disk, "cache=writeback", "fuamode=discard")
        wait_until(pid_file.exists, "nbdkit has started", pause_seconds=0.05)
        return ["-drive", f"file=nbd+unix://?socket={socket},format=raw,if=none,id={disk}", "-device", f"virtio-blk-pci,drive={disk},serial={disk}"]

    def start(self):
        disks = [option for disk in DISK_BYTES for option in self.start_disk(disk)]
        host("qemu-system-x86_64", "-accel", "tcg", "-cpu", "Westmere", "-machine", "q35", "-m", "4G", "-nodefaults", "-display", "none",
             "-no-reboot", "-daemonize", "-pidfile", self.directory / "qemu.pid", "-serial", f"file:{self.directory}/console",
             "-kernel", SYSTEM / "vmlinuz",
             "-append", f"root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 {FASTER_EMULATION} systemd.hostname=machine{self.number}",
             "-drive", f"file={self.directory}/root,format=qcow2,if=none,id=root,cache=unsafe", "-device", "nvme,drive=root,serial=root", *disks,
             "-netdev", f"tap,id=network,ifname=tap{self.number},script=no,downscript=no",
             "-device", f"virtio-net-pci,netdev=network,mac=52:54:00:00:00:0{self.number},romfile=", "-device", "virtio-rng-pci")

    def has_booted(self):
        require(is_running(int((self.directory / "qemu.pid").read_text())), f"machine {self.number} has crashed")
        require(b"emergency mode" not in (self.directory / "console").read_bytes(), f"machine {self.number} has failed to boot")
        return self.run("sudo systemctl is-active multi-user.target", check=False).returncode == 0

    def write_canaries(self):
        """Writes two blocks to the disk `canary`, past the guest's page cache, and flushes only the first. Returns their texts."""
        flushed, unflushed = uuid.uuid4().hex, uuid.uuid4().hex
        write = "sudo dd of=/dev/disk/by-id/virtio-canary bs=4096 oflag=direct status=none"
        self.run(f"echo {flushed} | {write} conv=sync,fsync; echo {unflushed} | {write} conv=sync seek=256")
        return flushed.encode(), unflushed.encode()


def running_machines():
    return [Machine(number) for number in (1, 2, 3, 4) if (Machine(number).directory / "qemu.pid").exists()]


def power_on(machines):
    for machine in machines:
        if not machine.directory.exists():
            machine.create()
        machine.start()
    for machine in machines:
        wait_until(machine.has_booted, f"machine {machine.number} has booted", pause_seconds=2)


def cut_power(machines, moment=contextlib.nullcontext()):
    """Kills the machines together with their disks' caches, inside the context `moment`, and checks what the disks have kept."""
    canaries = [machine.write_canaries() for machine in machines]
    pid_files = [machine.directory / f"{name}.pid" for name in ("qemu", *DISK_BYTES) for machine in machines]
    pids = [int(file.read_text()) for file in pid_files]
    with moment:
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
    wait_until(lambda: not any(map(is_running, pids)), "the machines are off", pause_seconds=0.1)
    for file in pid_files:
        file.unlink()
    for machine, (flushed, unflushed) in zip(machines, canaries):
        workstation(f"ssh -O exit {machine.address}")
        disk = (machine.directory / "canary").read_bytes()
        require(flushed in disk, f"the disk of machine {machine.number} has lost a flushed block")
        require(unflushed not in disk, f"the power cut has spared a block that machine {machine.number} had not flushed")
