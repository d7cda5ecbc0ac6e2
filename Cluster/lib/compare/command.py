"""The progress messages, signal handling and exit codes that all comparison scripts share."""

import signal
import subprocess
import sys

from .failures import Failed, Missing


def say(text):
    print(text, file=sys.stderr, flush=True)


def run(name, main):
    """Calls `main`, and converts its errors into a message and an exit code. SIGTERM unwinds `main`, so it cleans up."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        main()
    except Missing as problem:
        say(f"{name}: {problem}")
        sys.exit(2)
    except (Failed, OSError, subprocess.SubprocessError) as problem:
        say(f"{name}: {problem}")
        sys.exit(1)
    except KeyboardInterrupt:
        sys.exit(130)
