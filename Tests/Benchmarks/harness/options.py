"""The options that several commands have. A command raises `ArgumentTypeError` for an invalid combination of options."""

from cluster import ROOT

THRESHOLDS = str(ROOT / "Docs/Thresholds.json")
REAL_DISK = "/var/tmp"


def add_common(parser, directory=None):
    """Adds the options of every command. Without a `directory`, the default is that for temporary files."""
    parser.add_argument("--json", action="store_true", help="print one JSON object per line")
    parser.add_argument("--directory", default=directory, metavar="DIR", help=f"where the servers keep their files (default {directory or '$TMPDIR'})")


def add_rounds(parser, default):
    parser.add_argument("--rounds", type=int, choices=range(1, 101), metavar="N", default=default, help=f"a result is their median (default {default})")


def add_seconds(parser, default):
    """A fraction is allowed only if `default` is a float. pgbench and `fsbench tx` take whole seconds."""
    choices = None if isinstance(default, float) else range(1, 601)
    parser.add_argument("--seconds", type=type(default), choices=choices, metavar="S", default=default, help=f"the length of a run (default {default:g})")


def add_check(parser):
    parser.add_argument("--check", action="store_true", help="exit with 1 if a threshold in Docs/Thresholds.json is missed")


def add_etcd(parser):
    parser.add_argument("--etcd", metavar="PATH", help="the etcd binary to compare with (default: the one on PATH)")


def add_postgres(parser, default):
    parser.add_argument("--postgres", metavar="DIR", default=default, help=f"the directory with PostgreSQL's programs (default {default})")


def for_fsbench(options):
    """Returns the arguments with which fsbench itself runs the rounds, prints the results and checks them."""
    flags = [flag for flag, is_set in (("--json", options.json), ("--check", options.check)) if is_set]
    return ["--rounds", str(options.rounds), "--seconds", str(options.seconds), "--thresholds", THRESHOLDS, *flags]
