"""The directory in which a build is kept."""

import fcntl
import hashlib
import os
import pathlib
import shutil

# What the targets of Package.swift are compiled from, relative to a clone.
INPUTS = ["Package.swift", "Sources", "ChaosTests", "Docs/examples/bank", "Tests/Budgets/Meter", "Tests/Budgets/Program", "Tests/Unit",
          ".build/libpg-query/include", ".build/libpg-query/lib"]


def cache_directory(clone):
    """Returns the user's cache, or a directory in the clone if the user has no home directory to write to."""
    if os.environ.get("FILESTORE_CACHE"):
        return pathlib.Path(os.environ["FILESTORE_CACHE"]).resolve()
    base = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")) / "filestore"
    existing = next(path for path in [base, *base.parents] if os.path.exists(path))
    return base.resolve() if base.is_absolute() and os.access(existing, os.W_OK) else clone / ".build/cache"


def input_files(root):
    """Returns the paths of the files in `INPUTS`, relative to `root`."""
    paths = (path for name in INPUTS for path in [root / name, *(root / name).rglob("*")])
    return {path.relative_to(root) for path in paths if path.is_file()}


class KeptDirectory:
    """A copy of the package with its build. Use it in a `with` statement, which holds its lock."""

    def __init__(self, place):
        self.place = place
        # SwiftPM names the package after its directory.
        self.package = place / "filestore"
        self.products = self.package / ".build/release"
        self.lock = None

    def __enter__(self):
        self.place.mkdir(parents=True, exist_ok=True)
        self.lock = open(self.place / "lock", "w", encoding="utf-8")
        try:
            fcntl.flock(self.lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            print(f"Waiting for another build in {self.place}", flush=True)
            fcntl.flock(self.lock, fcntl.LOCK_EX)
        return self

    def __exit__(self, *_):
        # Closing is not enough if a daemon, such as git's credential cache, has inherited the lock.
        fcntl.flock(self.lock, fcntl.LOCK_UN)
        self.lock.close()

    def discard_unless_built_on(self, system, always=False):
        """Deletes the build if `system`, the versions of the toolchain and of the libraries, has changed."""
        record = self.place / "system"
        if not always and record.exists() and record.read_text(encoding="utf-8") == system:
            return
        record.unlink(missing_ok=True)
        if self.package.exists():
            shutil.rmtree(self.package)
        record.write_text(system, encoding="utf-8")

    def update_sources(self, clone):
        """Makes the sources equal to those of a clone, and returns their checksum. Unchanged files keep their times."""
        wanted = input_files(clone)
        for path in input_files(self.package) - wanted:
            (self.package / path).unlink()
            for folder in (self.package / path).parents:
                if any(folder.iterdir()):
                    break
                folder.rmdir()
        checksum = hashlib.sha256()
        for path in sorted(wanted):
            contents = (clone / path).read_bytes()
            checksum.update(bytes(path) + b"\0" + contents)
            copy = self.package / path
            if not copy.exists() or copy.read_bytes() != contents:
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(contents)
        return checksum.hexdigest()[:16]

    def export(self, name, directory):
        """Copies a product, so that the next build of another clone cannot change it. A running program is not disturbed."""
        if directory.is_symlink():  # A plain `swift build` leaves a link here.
            directory.unlink()
        directory.mkdir(parents=True, exist_ok=True)
        product, copy = self.products / name, directory / name
        if copy.exists() and copy.stat().st_mtime_ns == product.stat().st_mtime_ns:
            return
        partial = directory / f"{name}.partial"
        shutil.copy2(product, partial)
        partial.replace(copy)
