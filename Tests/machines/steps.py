"""The steps of Tests/machines/run, in the order in which they run. Each needs the ones before it."""

import contextlib
import json
import re
import shlex
import shutil
import subprocess
import sys
import time
import urllib.parse
import urllib.request

import guides
import writes
from guides import REPOSITORY
from machines import (HOME, PLACE, SYSTEM, Failure, Machine, cut_power, power_on, require, running_machines, start_workstation,
                      wait_until, workstation)
from writes import Writers

sys.path.insert(0, str(REPOSITORY / "Tests/deploy/lib"))
import debian_package

FIRST_THREE = [Machine(1), Machine(2), Machine(3)]
# The blocks of commands that have run, and the items of the checklist that are ticked.
DONE = PLACE / "done"


def tick(*names):
    with DONE.open("a") as file:
        file.writelines(name + "\n" for name in names)


def package(release):
    """Returns the path of the `previous` or the `current` package."""
    return (PLACE / release).resolve()


def commands(name, release="current"):
    """Returns a block of a guide. Only the package's file name is changed, because it contains the version."""
    tick(name)
    return re.sub(r"filestore_\S+\.deb", package(release).name, guides.block(name))


def show(output):
    lines = [line for line in output.splitlines() if not line.startswith("(Reading database")]
    print("".join(f"  | {line}\n" for line in lines[-20:]), end="")


def follow(name, release="current"):
    """Runs a block of a guide on the workstation, and returns its output."""
    script = commands(name, release)
    print(script, end="")
    output = workstation(script).stdout
    show(output)
    return output


def await_health():
    workstation(commands("await-health"))


def require_release(release, machines):
    """Checks the program that each node is running, which need not be the installed one."""
    expected = package(release).name.split("_")[1].replace("~", "-")
    for machine in machines:
        # The command fails while some nodes run the previous release.
        line = wait_until(lambda: re.search(rf"^{machine.node} +up +(\S+)", workstation("fscluster upgrade status", check=False).stdout, re.M),
                          f"{machine.node} reports its release")
        require(line[1] == expected, f"{machine.node} runs {line[1]} instead of {expected}")


def prepare():
    """Builds the packages and the base system."""
    def link(name, *command):
        path = subprocess.run(command, cwd=REPOSITORY, check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
        (PLACE / name).symlink_to(path)

    debian_package.require("prometheus")
    link("current", "bash", "-ec", commands("build"))
    link("previous", "Tests/machines/previous-package")
    link(SYSTEM.name, "Tests/machines/base-system", package("previous"), package("current"))


def boot():
    start_workstation()
    for release in ("previous", "current"):
        shutil.copy(package(release), HOME)
    power_on(FIRST_THREE)


def insist(script):
    wait_until(lambda: workstation(script, check=False).returncode == 0, f"this succeeds: {script}")


def warm_up():
    """Runs SQL on each node. QEMU translates code when it first runs, so a node's first statements can exceed fscluster's timeout."""
    for machine in FIRST_THREE:
        sql = (f"fscluster sql --endpoints https://{machine.address}:7101 --ca shop/ca/nodes.pem "
               "--certificate shop/client/admin.pem --certificate-key shop/client/admin.key -c")
        insist(f"{sql} 'drop role if exists warm_up'; {sql} 'create role warm_up'; {sql} 'drop role warm_up'")


def create_cluster(release):
    """Follows steps 1 to 3 of Systemd.md."""
    follow("install", release)
    follow("init")
    follow("configure")
    follow("start")
    # Emulated nodes are too slow for the default election timeout.
    insist("fscluster settings set election-timeout 2s")
    follow("await-health")
    warm_up()
    require_release(release, FIRST_THREE)


def install():
    create_cluster("previous")


def schedule_backups():
    for name in ("backup-credentials", "backup-destination", "backup-timer"):
        follow(name)


def before_first_write():
    for machine in FIRST_THREE:
        machine.run("chronyc waitsync 0 1 0 1")
    settings = follow("check-settings")
    for setting in ("zone.*rack-1", "memory.*3 ?GiB", "encryption-key-file.*master.key"):
        require(re.search(setting, settings), f"the settings do not match `{setting}`")
    # It takes effect with the upgrade's restart.
    Machine(3).run("echo 'leases: off' | sudo tee -a /var/lib/filestore/n3/config.yaml")
    for name in ("dead-after", "users", "connect"):
        follow(name)
    writes.create_table()
    tick("Zones", "Clocks", "Paused machines", "Limits", "Encryption", "Reboots", "Users", "Connections")


def upgrade():
    with Writers() as writers:
        Machine(1).run("sudo systemctl start filestore-backup")
        for machine in FIRST_THREE:
            workstation(f"scp {package('current').name} {machine.address}:")
            show(machine.run(commands("upgrade").replace("filestored@n1", machine.unit)).stdout)
            await_health()
            require_release("current", [machine])
            writers.await_progress()
        workstation(f"sudo apt-get install ./{package('current').name}")
        # The new timer must also work before the upgrade is finalized.
        Machine(1).run("sudo systemctl start filestore-backup")
        # The command asks for confirmation on a terminal.
        show(workstation(f"echo finalize | script --quiet --return --command {shlex.quote('set -e; ' + commands('finalize'))} /dev/null").stdout)
        status = json.loads(workstation("fscluster upgrade status --json").stdout)
        require(status["cluster_version"] == status["target_version"], f"the upgrade is not finalized: {status}")
    writes.verify()
    writes.show_that_losses_are_found()
    tick("One node at a time", "Finalizing", "Retries")


def operate():
    """Restarts the nodes, and checks what Systemd.md says of the unit."""
    machine = Machine(3)
    with Writers():
        wait_until(lambda: re.search(r"Status: .Serving", follow("look")), "systemctl shows that the node is serving")
        follow("credential")
        await_health()
        follow("restart")

        pid = machine.unit_property("MainPID")
        machine.run(f"sudo systemctl reload {machine.unit}")
        require(machine.unit_property("MainPID") == pid, "the reload has restarted the node")
        denied = machine.run(f"sudo nsenter --mount --target {pid} touch /etc/filestore/new", check=False).stdout
        require("Read-only file system" in denied, f"the node can write outside its directory: {denied}")

        # systemd restarts a killed node, but gives up when the node then finds its configuration invalid.
        configuration = "/var/lib/filestore/n3/config.yaml"
        machine.run(f"echo 'no-such-setting: 1' | sudo tee -a {configuration}; sudo kill -KILL {pid}")
        wait_until(lambda: machine.unit_property("ActiveState") == "failed", "systemd has given up")
        require(machine.unit_property("ExecMainStatus") == "2", "systemd has not restarted the killed node")
        machine.run(f"sudo sed -i /no-such-setting/d {configuration}; sync; sudo systemctl start {machine.unit}")
        await_health()
    writes.verify()


@contextlib.contextmanager
def prometheus():
    """Runs Prometheus with the shipped configuration, and yields a function that returns the results of a query."""
    directory = PLACE / "prometheus"
    shutil.copytree(REPOSITORY / "Deploy/monitoring", directory, dirs_exist_ok=True)
    shutil.copy(HOME / "shop/ca/nodes.pem", directory / "filestore-nodes.pem")
    process = subprocess.Popen(["prometheus", "--config.file=prometheus.yaml", "--storage.tsdb.path=data", "--log.level=error"], cwd=directory)

    def query(expression):
        with contextlib.suppress(OSError):
            direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with direct.open("http://127.0.0.1:9090/api/v1/query", urllib.parse.urlencode({"query": expression}).encode()) as response:
                return json.load(response)["data"]["result"]

    try:
        yield query
    finally:
        process.kill()
        process.wait()


def leader_of_database():
    def leads(machine):
        url = f"https://{machine.address}:7101/leaderz?database=shop"
        return subprocess.run(["curl", "--silent", "--fail", "--noproxy", "*", "--cacert", HOME / "shop/ca/nodes.pem", url], capture_output=True).returncode == 0

    return wait_until(lambda: next(filter(leads, FIRST_THREE), None), "the database has a leader")


def cut_one():
    with prometheus() as query, Writers() as writers:
        wait_until(lambda: query("sum(up) == 3"), "Prometheus scrapes all nodes")
        machine = leader_of_database()
        print(f"Cutting the power of machine {machine.number}, which leads the database.")
        cut_power([machine], writers.at_full_speed())
        writers.await_progress()
        writes.verify()
        wait_until(lambda: query(f'ALERTS{{alertname="FileStoreNodeDown", instance="{machine.address}:7101"}}'), "the alert is pending")
        power_on([machine])
        await_health()
    writes.verify()
    tick("Monitoring", "A failure")


def cut_all():
    with Writers() as writers:
        cut_power(FIRST_THREE, writers.at_full_speed())
        power_on(FIRST_THREE)
        await_health()
    writes.verify()


def follow_join(name):
    """Follows a block that ends with `fscluster join`. An emulated node can answer so late that the command asks to be run again."""
    try:
        follow(name)
    except Failure as failure:
        if "must be started on the host" not in str(failure):
            raise
        insist(commands(name).splitlines()[-1])


def rebuild():
    with Writers():
        follow("discard-data")
        wait_until(lambda: re.search(r"^n3 .*stopped", workstation("fscluster status", check=False).stdout, re.M), "n3 is shown as stopped")
        follow_join("rebuild")
        await_health()
    writes.verify()
    tick("A rebuild", "No copies")


def replace_machine():
    """Adds a fourth machine with a fresh installation, and removes the second one."""
    removed = Machine(2)
    power_on([Machine(4)])
    follow("install-fourth")
    removed.run("sudo systemctl enable filestore-backup.timer")
    with Writers():
        follow_join("add")
        follow("remove")
        await_health()
    writes.verify()
    require(removed.unit_property("MainPID") == "0", "the purge has not stopped the node")
    removed.run("sudo test -d /var/lib/filestore/n2/data")
    links = removed.run("find /etc/systemd/system -type l -name 'filestore*'").stdout
    require(not links, f"the purge has left units enabled:\n{links}")


def back_up():
    """Lets the unchanged timer take a backup of writes that no earlier backup has, and completes the checklist."""
    machine, service = Machine(1), "filestore-backup.service"
    with Writers():
        require(machine.unit_property("ActiveState", "filestore-backup.timer") == "active", "the timer has not survived the power cut")
    machine.run("sudo systemctl stop filestore-backup.timer")
    wait_until(lambda: machine.unit_property("ActiveState", service) != "activating", "no backup is running")
    previous = machine.unit_property("ExecMainStartTimestampMonotonic", service)
    # The timer makes up for a run that it has missed, so the test need not wait for the full hour.
    machine.run("sudo touch --date '2 hours ago' /var/lib/systemd/timers/stamp-filestore-backup.timer; sudo systemctl start filestore-backup.timer")
    wait_until(lambda: machine.unit_property("ExecMainStartTimestampMonotonic", service) != previous, "the timer has started a backup")
    wait_until(lambda: machine.unit_property("ActiveState", service) != "activating", "the backup has ended")
    require(machine.unit_property("Result", service) == "success", "the timer's backup has failed")
    show(machine.run("cat /var/lib/filestore-backup/backup.prom").stdout)

    # The copy stands in for a file system that both have mounted.
    workstation(f"sudo chown ops /mnt/backups; ssh {machine.address} sudo tar -C /mnt/backups -c shop | tar -C /mnt/backups -x")
    for name in ("rehearse", "compliance", "health"):
        follow(name)
    tick("Backups", "Security", "Health")


def restore():
    """Loses the cluster, creates another with the current release, and restores the timer's backup."""
    cut_power([Machine(4)])
    for machine in FIRST_THREE:
        machine.run("sudo systemctl stop 'filestore*'; sudo find /var/lib/filestore -mindepth 1 -delete; "
                    "sudo rm -rf /etc/filestore /etc/systemd/system/filestore*.d; sudo systemctl daemon-reload")
    workstation("mv shop old-shop")
    create_cluster("current")
    follow("restore")
    workstation("fscluster token --user app >app.token")
    writes.verify()
    with Writers():
        await_health()
    writes.verify()
    require("no problems" in follow("health"), "the check is not clean")


def nothing_left_out():
    expected = {*guides.BLOCKS, *guides.checklist_items()} - set(guides.UNTICKED)
    missed = sorted(expected - set(DONE.read_text().splitlines())) + guides.unlisted_blocks()
    require(not missed, f"the test has not followed these parts of the guides: {missed}")


STEPS = [boot, install, schedule_backups, before_first_write, upgrade, operate, cut_one, cut_all, rebuild, replace_machine, back_up, restore,
         nothing_left_out]


def print_logs():
    for machine in running_machines():
        print(f"--- machine {machine.number}\n{(machine.directory / 'console').read_text(errors='replace')[-2000:]}")
        print(machine.run("sudo journalctl --lines 40 --unit 'filestore*'", check=False).stdout)


def main(names):
    known = {step.__name__.replace("_", "-"): step for step in (*STEPS, prepare)}
    if not set(names) <= set(known):
        print(f"Tests/machines/run: the steps are {', '.join(known)}", file=sys.stderr)
        return 2
    for step in [known[name] for name in names] or STEPS:
        name, start = step.__name__.replace("_", "-"), time.monotonic()
        print(f"=== {name}")
        try:
            step()
        except Failure as failure:
            print_logs()
            print(f"FAILED: {name}: {failure}")
            return 1
        print(f"=== {name} passed in {time.monotonic() - start:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
