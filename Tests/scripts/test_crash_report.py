"""The report of a fatal signal (Sources/C/Profiler/crash.c), in a small program that aborts inside the C library."""

import pathlib
import resource
import signal
import socket
import subprocess
import tempfile
import unittest

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources/C/Profiler"

# With an argument, the unwinder faults, as it can on a damaged stack.
PROGRAM = """
#include "profiler.h"
#include <stdlib.h>
#include <sys/mman.h>

static volatile int *unreadable;

int __real_backtrace(void **frames, int count);
int __wrap_backtrace(void **frames, int count) { return unreadable ? *unreadable : __real_backtrace(frames, count); }

int main(int count, char **arguments) {
  fs_crash_report_install(1, 0);
  if (count > 1) unreadable = mmap(0, 4096, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  abort();
}
"""


class CrashReport(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.program = f"{directory.name}/crash"
        # Without its unused functions, the library does not need Swift's runtime.
        options = ["-ffunction-sections", "-Wl,--gc-sections", "-Wl,--wrap=backtrace", "-I", SOURCES / "include"]
        command = ["clang", "-o", cls.program, *options, *SOURCES.glob("*.c"), "-x", "c", "-"]
        subprocess.run(command, input=PROGRAM, text=True, check=True)

    def first_write(self, *arguments):
        """Runs the program with a log that keeps the boundaries between writes."""
        reader, writer = socket.socketpair(type=socket.SOCK_SEQPACKET)
        with reader:
            with writer:
                result = subprocess.run(
                    [self.program, *arguments], stdout=writer, preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_CORE, (0, 0)))
            self.assertEqual(result.returncode, -signal.SIGABRT)
            return reader.recv(1 << 16).decode()

    def test_the_report_is_one_write(self):
        self.assertRegex(self.first_write(), r"fatal signal signal=SIGABRT .* backtrace=libc\S+,filestored\+\S+\n\Z")

    def test_a_fault_in_the_unwinder_leaves_the_first_frame(self):
        self.assertRegex(self.first_write("fault"), r"fatal signal signal=SIGABRT .* backtrace=libc[^,]+\n\Z")
