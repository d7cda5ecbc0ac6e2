#!/usr/bin/env bash
# Swift 6.3.1, x86-64 Linux: with -O and -profile-generate, the count of an @inlinable function that another module has inlined
# grows exponentially if the runs of a program share a profile through %m in LLVM_PROFILE_FILE. In a test suite that starts a
# program many times, the counters overflow, and llvm-profdata rejects the file. With %p, the count is too high, but grows linearly.
#
# Output seen (optimization, pattern, reported count after ten runs that each call the function once):
#   -Onone %m 10
#   -Onone %p 10
#   -O %m 2046
#   -O %p 20
#
# Exits with 1 if the behaviour changes. Needs Swift 6.3.1 from swift.org on the PATH.
set -euo pipefail

swiftc --version 2>&1 | grep -F 'swift-6.3.1-RELEASE' >/dev/null || { echo "this needs Swift 6.3.1" >&2; exit 2; }
tools=$(dirname "$(realpath "$(command -v swiftc)")")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

echo '@inlinable public func successor(_ number: Int) -> Int { number + 1 }' >library.swift
printf 'import Library\nprint(successor(CommandLine.arguments.count))\n' >main.swift

seen=$(for level in -Onone -O; do
  flags=("$level" -profile-generate -profile-coverage-mapping)
  swiftc "${flags[@]}" -parse-as-library -module-name Library -emit-module -c library.swift -o library.o
  swiftc "${flags[@]}" -I . main.swift library.o -o program
  for pattern in %m %p; do
    rm -f ./*.profraw
    for _ in {1..10}; do LLVM_PROFILE_FILE=$pattern.profraw ./program >/dev/null; done
    "$tools/llvm-profdata" merge -o merged ./*.profraw
    echo "$level $pattern $("$tools/llvm-profdata" show --function successor merged | sed -n 's/^ *Function count: //p')"
  done
done)
echo "$seen"
[ "$seen" = $'-Onone %m 10\n-Onone %p 10\n-O %m 2046\n-O %p 20' ]
