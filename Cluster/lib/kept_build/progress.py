"""Shows the progress of a build: on a terminal in one line, and otherwise in a line every half minute."""

import shutil
import sys
import time

LINE_INTERVAL_SECONDS = 30


def duration(seconds):
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


class Progress:
    """`pending` has the source bytes of the modules that are known to need compiling. If it is empty, no percentage is shown."""

    def __init__(self, pending):
        self.pending = pending
        self.started = set()
        self.start_time = self.line_time = time.monotonic()
        self.is_terminal = sys.stdout.isatty()

    def update(self, running):
        self.started |= running
        now = time.monotonic()
        line = f"{duration(now - self.start_time):>6}"
        if self.pending:
            done = sum(self.pending.get(module, 0) for module in self.started - running)
            line += f" {100 * done // sum(self.pending.values()):3} %"
        if running:
            line += "  compiling " + ", ".join(sorted(module.removeprefix("FS") for module in running))
        if self.is_terminal:
            print(f"\r{line[:shutil.get_terminal_size().columns - 1]}\033[K", end="", flush=True)
        elif now - self.line_time >= LINE_INTERVAL_SECONDS:
            self.line_time = now
            print(line, flush=True)

    def finish(self):
        """Erases the line, and returns the elapsed time as text."""
        if self.is_terminal:
            print("\r\033[K", end="", flush=True)
        return duration(time.monotonic() - self.start_time)
