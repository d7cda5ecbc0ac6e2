#!/usr/bin/env bash
# llvm-profdata of Swift 6.3.1: it cannot read the text profile that it has written for a Swift program. After a function's counters, a
# line that starts with a dollar sign is taken for the size of an optional bitmap. The mangled name of the next function starts with one.
# A line `$0` after each function's counters avoids the error.
#
# Output seen:
#   malformed instrumentation profile data: number of bitmap bytes is not a valid integer
#
# Exits with 1 if the behaviour changes. Needs Swift 6.3.1 from swift.org on the PATH.
set -euo pipefail

swiftc --version 2>&1 | grep -F 'swift-6.3.1-RELEASE' >/dev/null || { echo "this needs Swift 6.3.1" >&2; exit 2; }
tools=$(dirname "$(realpath "$(command -v swiftc)")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >main.swift <<'END'
@inline(never) public func first(_ number: Int) -> Int { number + 1 }
@inline(never) public func second(_ number: Int) -> Int { number * 2 }
print(first(second(CommandLine.arguments.count)))
END
swiftc -O -Xfrontend -ir-profile-generate -c main.swift -o main.o
swiftc -profile-generate main.o -o program
LLVM_PROFILE_FILE=run.profraw ./program >/dev/null
"$tools/llvm-profdata" merge --text -o written.proftext run.profraw

seen=$("$tools/llvm-profdata" merge -o read.profdata written.proftext 2>&1 | grep -o 'malformed.*' || true)
echo "$seen"
[ "$seen" = 'malformed instrumentation profile data: number of bitmap bytes is not a valid integer' ]
