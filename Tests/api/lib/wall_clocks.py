"""Wall clocks that a test can set while the nodes run. Unlike the fault `clock_ahead`, they deceive the whole process of any release."""

import os
import pathlib
import struct
import subprocess
import tempfile

# It adds the 8 bytes of a file to the seconds of CLOCK_REALTIME.
LIBRARY = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*original)(clockid_t, struct timespec *);
static const volatile int64_t *ahead;

__attribute__((constructor)) static void map_file(void) {
  int file = open(getenv("WALL_CLOCK_FILE"), O_RDONLY);
  void *mapped = mmap(0, sizeof *ahead, PROT_READ, MAP_SHARED, file, 0);
  if (mapped == MAP_FAILED) abort();
  ahead = mapped;
  close(file);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  if (!original) original = dlsym(RTLD_NEXT, "clock_gettime");
  int result = original(clock, time);
  if (result == 0 && clock == CLOCK_REALTIME && ahead) time->tv_sec += *ahead;
  return result;
}
"""


class WallClocks:
    """A clock for each node, which is right at first."""

    def __init__(self, add_cleanup):
        directory = tempfile.TemporaryDirectory(prefix="filestore-clocks-")
        add_cleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)
        self.library = self.directory / "clock.so"
        subprocess.run(["clang", "-shared", "-fPIC", "-xc", "-", "-o", self.library], input=LIBRARY, text=True, check=True)

    def variables(self, node):
        """Returns the environment variables with which the node must start."""
        path = self.directory / f"n{node}"
        if not path.exists():
            path.write_bytes(bytes(8))
        return {"LD_PRELOAD": str(self.library), "WALL_CLOCK_FILE": str(path)}

    def set(self, node, seconds_ahead):
        """Takes effect at once. A negative number sets the clock back."""
        with open(self.directory / f"n{node}", "r+b") as file:
            os.pwrite(file.fileno(), struct.pack("=q", seconds_ahead), 0)
