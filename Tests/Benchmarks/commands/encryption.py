"""Benchmarks three nodes with encryption at rest against three without, using `fsbench encryption`.

The workload is random keys with 100-byte rows, sent directly to each leader and without TLS, so that nothing else is
encrypted. Each ratio is the rate with encryption divided by the rate without; the threshold is 0.8. The nodes get so
little memory that checkpoints, whose pages are encrypted too, occur during the measurement. Afterwards the data
directories are searched for row contents, which must appear in the unencrypted ones and not in the encrypted ones.
"""

import os
import secrets
import subprocess

from harness import keys
from harness import options as common
from harness.failures import Failed
from harness.filestore import FileStore
from harness.testbed import Testbed, say

SECONDS_MAX = 7200
# Every row that fsbench writes ends with this (Key.value).
ROW_TEXT = b"v" * 60


def add_arguments(parser):
    common.add_common(parser, common.REAL_DISK)
    common.add_rounds(parser, 5)
    common.add_seconds(parser, 5.0)
    common.add_check(parser)
    parser.add_argument("--quick", action="store_true", help="one round of 2 s over 50 000 keys, no checkpoints")
    parser.add_argument("--shapes", default="16x16", help="connections x streams, separated by commas (default 16x16)")
    parser.add_argument("--keys", type=int, metavar="N", default=500_000, help="number of keys (default 500000)")
    parser.add_argument("--memory", metavar="SIZE", default="352MiB", help="memory of each node (default 352MiB: 128 MiB of pages)")


def measure(fsbench, encrypted, plain, options):
    call = [
        fsbench, "encryption", "--filestore", encrypted.address(encrypted.leader()), "--token-file", keys.write_token(encrypted),
        "--plain", plain.address(plain.leader()), "--plain-token-file", keys.write_token(plain),
        "--filestore-pids", keys.pids(encrypted.children), "--plain-pids", keys.pids(plain.children),
        "--shapes", options.shapes, "--keys", str(options.keys), *common.for_fsbench(options)]
    if subprocess.run(call, timeout=SECONDS_MAX, check=False).returncode != 0:
        raise Failed("fsbench encryption failed")


def holders(store, text):
    """Returns the data files that contain `text`. Chunks overlap, because `text` may span two of them."""
    found = []
    for node in range(1, 4):
        for folder, _, names in os.walk(os.path.join(store.path, f"n{node}", "data")):
            for name in names:
                path = os.path.join(folder, name)
                with open(path, "rb") as file:
                    rest = b""
                    while chunk := file.read(1 << 24):
                        if text in rest + chunk:
                            found.append(os.path.relpath(path, store.path))
                            break
                        rest = chunk[-len(text):]
    return sorted(found)


def check_text(encrypted, plain, kinds):
    legible, hidden = holders(plain, ROW_TEXT), holders(encrypted, ROW_TEXT)
    if not kinds <= {os.path.basename(os.path.dirname(path)) for path in legible}:
        raise Failed(f"row contents are missing from the unencrypted files; found only in: {legible}")
    if hidden:
        raise Failed(f"found plaintext rows despite encryption in {', '.join(hidden)}")
    say(f"plaintext rows found in {len(legible)} unencrypted files and in no encrypted file")


def run(options):
    if options.quick:
        options.rounds, options.seconds, options.keys = 1, 2.0, 50_000
    fsbench = keys.program()
    with Testbed(options) as testbed:
        key_file = os.path.join(testbed.directory, "master.key")
        with open(os.open(key_file, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.write(secrets.token_hex(32) + "\n")
        encrypted = FileStore(testbed, arguments=["--memory", options.memory, "--encryption-key-file", key_file])
        plain = FileStore(testbed, arguments=["--memory", options.memory])
        for store in (encrypted, plain):
            store.start()
        measure(fsbench, encrypted, plain, options)
        for store in (encrypted, plain):
            store.stop()
        # A quick run makes no checkpoint, so there are no rows in pages.
        check_text(encrypted, plain, {"log"} if options.quick else {"log", "lane-0"})
