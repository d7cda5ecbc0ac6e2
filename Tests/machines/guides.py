"""The parts of the guides that Tests/machines/run follows. The commands are read from the pages, so the pages cannot drift."""

import pathlib
import re
import textwrap

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]

# Each block of shell commands that the test runs: its page, and a text that first occurs in that block.
BLOCKS = {
    "build": ("Systemd", "Deploy/debian/build"),
    "install": ("Systemd", "scp $package 10.0.0.$n:"),
    "init": ("Systemd", "fscluster init"),
    "configure": ("Systemd", "zone: rack-$n"),
    "start": ("Systemd", "systemctl enable filestored@n$n"),
    "await-health": ("Systemd", "until fscluster status"),
    "backup-credentials": ("Systemd", "backup.env"),
    "backup-destination": ("Systemd", "destination.conf"),
    "backup-timer": ("Systemd", "filestore-backup.timer"),
    "look": ("Systemd", "journalctl"),
    "check-settings": ("Systemd", "filestored --check"),
    "restart": ("Systemd", "systemctl restart filestored@n$n"),
    "discard-data": ("Systemd", "data.old"),
    "rebuild": ("Systemd", "join --name n3 --prepare"),
    "install-fourth": ("Systemd", "scp $package 10.0.0.4:"),
    "add": ("Systemd", "join --address"),
    "remove": ("Systemd", "fscluster remove"),
    "restore": ("Systemd", "fscluster restore"),
    "credential": ("Systemd", "LoadCredential"),
    "dead-after": ("Production", "dead-after"),
    "users": ("Production", "users create"),
    "connect": ("Production", "psql"),
    "rehearse": ("Production", "backup rehearse"),
    "compliance": ("Production", "fscluster compliance"),
    "health": ("Production", "fscluster check"),
    "upgrade": ("Upgrading", "apt-get install"),
    "finalize": ("Upgrading", "fscluster upgrade finalize"),
}

# The items of the checklist that the test leaves out, and why. It must tick all others.
UNTICKED = {
    "Firewall": "The rules depend on the site. The machines' network has no other hosts.",
    "Keys": "Where the copy is kept depends on the site.",
    "The operating system": "It needs a second release of Debian.",
}


def page(name):
    return (REPOSITORY / f"Docs/Operating/{name}.md").read_text()


def shell_blocks(text):
    return [textwrap.dedent(block) for block in re.findall(r"^ *```sh\n(.*?)^ *```", text, re.M | re.S)]


def block(name):
    """Returns the commands that BLOCKS lists under a name."""
    title, marker = BLOCKS[name]
    for commands in shell_blocks(page(title)):
        if marker in commands:
            return commands
    raise LookupError(f"no block of commands in {title}.md contains `{marker}`: update Tests/machines/guides.py")


def checklist():
    return re.search(r"^## Checklist\n(.*?)^## ", page("Production"), re.M | re.S)[1]


def checklist_items():
    """Returns the bold words with which each item of the checklist begins, or else its first line."""
    return [re.sub(r"^\*\*(.*?)\.\*\*.*", r"\1", line) for line in re.findall(r"^- \[ \] (.*)", checklist(), re.M)]


def unlisted_blocks():
    """Returns the blocks of Systemd.md and of the checklist that the test would not run."""
    listed = [block(name) for name in BLOCKS]
    return [commands for commands in shell_blocks(page("Systemd") + checklist()) if commands not in listed]
