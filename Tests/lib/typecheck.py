"""Type-checks the Swift code that only special builds compile: the fuzzers and the planted bugs.

Those builds take many minutes and run rarely, so a change could break them unnoticed. This check uses the modules of the kept build
(Docs/Decisions/0167), which must be up to date and include the unit tests. It exits with 1 if the compiler reports an error.
"""

import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "Cluster/lib"))

from kept_build.directory import KeptDirectory, cache_directory  # noqa: E402

LANGUAGE = ["-parse-as-library", "-swift-version", "6", "-enable-upcoming-feature", "NonisolatedNonsendingByDefault", "-warnings-as-errors",
            "-package-name", "filestore"]


class TypeChecker:
    """Runs the compiler's frontend against the modules of `kept`. A module in the directory `scratch` replaces the kept one."""

    def __init__(self, kept, scratch):
        self.kept = kept
        self.scratch = scratch
        module_maps = [*kept.package.glob("Sources/C/*/module.modulemap"), *kept.products.glob("FSC*.build/module.modulemap")]
        headers = [*kept.package.glob("Sources/C/*/include"), kept.package / ".build/libpg-query/include"]
        self.flags = [*LANGUAGE, "-I", scratch, "-I", kept.products / "Modules", "-module-cache-path", kept.place / "typecheck-cache"]
        for flag in [f"-fmodule-map-file={path}" for path in module_maps] + [f"-I{path}" for path in headers]:
            self.flags += ["-Xcc", flag]

    def run(self, module, *arguments):
        print(f"Checking {module}", flush=True)
        return subprocess.run(["swiftc", "-frontend", "-module-name", module, *arguments, *self.flags], check=False).returncode == 0

    def sources_by_module(self):
        """Returns the files of each module of Sources, from the lists that SwiftPM has passed to the compiler."""
        lists = {path.parent.stem: [pathlib.Path(line) for line in path.read_text().splitlines()] for path in self.kept.products.glob("*.build/sources")}
        return {module: files for module, files in sorted(lists.items()) if files[0].is_relative_to(self.kept.package / "Sources")}

    def check_fuzzers(self):
        fuzzers = ROOT / "Tests/Fuzz"
        # Only the fuzzers' own build makes every module testable.
        return self.run("Fuzz", "-typecheck", *sorted(fuzzers.rglob("*.swift")), "-I", fuzzers / "CFuzzer",
                        "-disable-testable-attr-requires-testable-module")

    def check_planted_bugs(self):
        modules = self.sources_by_module()
        results = [self.run("FSPrimitives", "-emit-module", "-o", self.scratch / "FSPrimitives.swiftmodule", "-DPLANTED_BUGS", *modules.pop("FSPrimitives"))]
        for module, files in modules.items():
            planted = {path for path in files if "PLANTED_BUGS" in path.read_text(encoding="utf-8")}
            if planted:
                arguments = [argument for path in files for argument in (["-primary-file", path] if path in planted else [path])]
                results.append(self.run(module, "-typecheck", "-DPLANTED_BUGS", *arguments))
        assert len(results) > 1, "the kept build has no module with a planted bug"
        return all(results)


def main():
    with KeptDirectory(cache_directory(ROOT) / "builds/release") as kept, tempfile.TemporaryDirectory() as scratch:
        checker = TypeChecker(kept, pathlib.Path(scratch))
        return 0 if all([checker.check_fuzzers(), checker.check_planted_bugs()]) else 1


if __name__ == "__main__":
    sys.exit(main())
