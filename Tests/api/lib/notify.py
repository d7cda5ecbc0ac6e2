"""A stand-in for the socket on which systemd receives notifications (sd_notify(3))."""

import socket
import time


class NotifySocket:
    def __init__(self, name):
        """`name` is the value of NOTIFY_SOCKET: a path, or `@` and an abstract name."""
        self.name = name
        self.lines = []
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind("\0" + name[1:] if name.startswith("@") else name)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def next(self, seconds):
        """Returns the next line, or None if none arrives in time."""
        self.socket.settimeout(max(seconds, 0.001))
        try:
            self.lines = self.lines or self.socket.recv(4096).decode().split("\n")
        except TimeoutError:
            return None
        return self.lines.pop(0)

    def wait_for(self, wanted, seconds=60):
        """Returns the lines before `wanted`."""
        end, before = time.monotonic() + seconds, []
        while (line := self.next(end - time.monotonic())) != wanted:
            assert line is not None and time.monotonic() < end, f"{wanted} did not arrive after {before[-10:]}"
            before.append(line)
        return before
