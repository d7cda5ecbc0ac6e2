"""Runs nginx for a test, in the foreground and without touching the system's files."""

import os
import subprocess


def start(directory, configuration):
    """Starts nginx with `configuration` in its `http` block, and returns the process. The log is `directory`/log."""
    paths = " ".join(f"{kind}_temp_path {directory}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    (directory / "main.conf").write_text(f"""
        daemon off; master_process off; pid {directory}/pid; {"user root;" if os.getuid() == 0 else ""} events {{}}
        error_log {directory}/log;
        http {{ access_log off; {paths}
          {configuration} }}""")
    return subprocess.Popen(["/usr/sbin/nginx", "-e", directory / "log", "-c", directory / "main.conf"])
