"""The command line. Cluster/build describes the options."""

import argparse
import hashlib
import os
import pathlib
import shutil
import signal
import sys

from .compiler import BuildFailed, Compiler
from .directory import KeptDirectory, cache_directory
from .progress import Progress

CLONE = pathlib.Path(__file__).resolve().parents[3]
LOG = CLONE / ".build/logs/build.log"
# Each compiled module adds a line with its name, its CPU seconds and the checksum of all sources. Tests/run reads them.
TIMES = CLONE / ".build/logs/modules.tsv"
PROGRAMS = ["filestored", "fscluster", "fsbench", "simulate", "budgets", "ChaosTests", "bank"]
PROFILE = "Sources/filestored.profdata"
TESTS = "FileStorePackageTests"
UNOPTIMIZED = ["-debug-info-format", "none", "-Xswiftc", "-Onone", "-Xswiftc", "-no-emit-module-separately-wmo"]
# Measured on a 2 GHz Xeon. The dependencies between the modules keep about three cores busy.
CPU_SECONDS_PER_MEGABYTE = {"release": 140, "unoptimized": 42, "unprofiled": 140, "instrumented": 150}
USEFUL_CORES = 3


def parse_options():
    parser = argparse.ArgumentParser(prog="Cluster/build", allow_abbrev=False)
    parser.add_argument("--system", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--cold", action="store_true")
    for kind in ("unoptimized", "unprofiled", "instrumented"):
        parser.add_argument(f"--{kind}", dest="kind", action="store_const", const=kind, default="release")
    parser.add_argument("--tests", metavar="TARGETS")
    parser.add_argument("programs", nargs="*", metavar="PROGRAM", default=["filestored", "fscluster"])
    options = parser.parse_intermixed_args()
    for name in options.programs:
        if name not in PROGRAMS:
            parser.error(f"unknown program {name}: choose from {', '.join(PROGRAMS)}")
    for name in (options.tests or "").split():
        if not name.endswith("Tests") or not (CLONE / "Tests/Unit" / name).is_dir():
            parser.error(f"unknown test target {name}: see the folders of Tests/Unit")
    return options


def estimated_minutes(source_bytes, kind):
    cores = min(len(os.sched_getaffinity(0)), USEFUL_CORES)
    return max(2, round(source_bytes / 1e6 * CPU_SECONDS_PER_MEGABYTE[kind] / cores / 60))


def announce(compiler, kind):
    """Says how long the programs will take, and returns the sizes of the modules that have never been compiled."""
    sizes = compiler.source_bytes()
    modules = compiler.directory.package.glob(".build/*/release/Modules/*.swiftmodule")
    pending = {name: sizes[name] for name in sizes.keys() - {path.stem for path in modules}}
    if 2 * sum(pending.values()) > sum(sizes.values()):
        print(f"The first build takes about {estimated_minutes(sum(pending.values()), kind)} minutes on idle cores (log: {LOG})")
        return pending
    print(f"Compiling only what has changed; everything would take about {estimated_minutes(sum(sizes.values()), kind)} minutes (log: {LOG})")
    return {}


def compile_and_record(compiler, arguments, pending, checksum):
    progress = Progress(pending)
    try:
        times = compiler.build(arguments, progress.update)
    finally:
        elapsed = progress.finish()
    with open(TIMES, "a", encoding="utf-8") as record:
        record.writelines(f"{module}\t{seconds:.1f}\t{checksum}\n" for module, seconds in times.items())
    print(f"Modules compiled: {len(times)}, in {elapsed} ({sum(times.values()):.0f} s of CPU time)")


def profile_settings(kind, directory):
    """Returns the variables for Package.swift, and the checksum of the profile that they select."""
    if kind == "release" and (CLONE / PROFILE).exists():
        return {"FILESTORE_PROFILE": str(directory.package / PROFILE)}, hashlib.sha256((CLONE / PROFILE).read_bytes()).hexdigest()
    return {"FILESTORE_INSTRUMENTED": "1"} if kind == "instrumented" else {}, ""


def build(options, directory, log):
    # Neither SwiftPM nor the compiler notices a new profile.
    profiling, profile_checksum = profile_settings(options.kind, directory)
    directory.discard_unless_built_on(options.system + profile_checksum, always=options.cold)
    checksum = f"{options.kind}-{directory.update_sources(CLONE)}"
    arguments = UNOPTIMIZED if options.kind == "unoptimized" else []
    output = CLONE / ".build" / options.kind

    compiler = Compiler(directory, {"FILESTORE_PROGRAMS": " ".join(options.programs)} | profiling, log)
    compile_and_record(compiler, arguments, announce(compiler, options.kind), checksum)
    for name in options.programs:
        directory.export(name, output)
    # The bill of materials lists these versions.
    shutil.copyfile(directory.package / "Package.resolved", CLONE / "Package.resolved")

    if options.tests:
        print("Compiling the unit tests")
        compiler = Compiler(directory, {"FILESTORE_TEST_TARGETS": options.tests} | profiling, log)
        compile_and_record(compiler, [*arguments, "--product", TESTS], {}, checksum)
        directory.export(f"{TESTS}.xctest", output)


def show_errors(directory):
    """Prints the compiler's errors with the paths of the clone, so that nobody edits the copies."""
    lines = LOG.read_text(encoding="utf-8", errors="replace").replace(f"{directory.package}/", "").splitlines()
    errors = list(dict.fromkeys(line for line in lines if "error:" in line and "`- error:" not in line))
    print(*(line[:500] for line in errors[:40] or lines[-20:]), sep="\n", file=sys.stderr)
    print(f"Cluster/build: the build failed. The compiler's output is in {LOG}.", file=sys.stderr)


def main():
    options = parse_options()
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = KeptDirectory(cache_directory(CLONE) / "builds" / options.kind)
    try:
        LOG.parent.mkdir(parents=True, exist_ok=True)
        with directory, open(LOG, "w", encoding="utf-8") as log:
            build(options, directory, log)
    except BuildFailed:
        show_errors(directory)
        return 1
    except OSError as error:
        print(f"Cluster/build: {error}\nThe build is kept in {directory.place}. FILESTORE_CACHE selects another place.", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("Cluster/build: interrupted. The next build continues from here.", file=sys.stderr)
        return 130
    return 0


sys.exit(main())
