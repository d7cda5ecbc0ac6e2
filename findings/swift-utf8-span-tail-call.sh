#!/usr/bin/env bash
# Swift 6.3.1, x86-64 Linux: with -O, `text.utf8.span.withUnsafeBytes(body)` passes the wrong bytes for a string of at most
# 15 bytes, if the call is in an @inlinable function of another module and `body` ends in a call. Such a string is stored
# inline, so its span points into the caller's frame. The compiler marks that pointer as not captured, and then emits a tail
# call, which releases the frame first. The same code is right within one module, without -O, and with `withUTF8`.
#
# Output seen (optimization, length of the string, sum of its bytes):
#   -Onone 3 right
#   -Onone 26 right
#   -O 3 wrong
#   -O 26 right
#
# Exits with 1 if the behaviour changes. Needs Swift 6.3.1 from swift.org on the PATH.
set -euo pipefail

swiftc --version 2>&1 | grep -F 'swift-6.3.1-RELEASE' >/dev/null || { echo "this needs Swift 6.3.1" >&2; exit 2; }
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >library.swift <<'END'
@inlinable public func withBytes<Result>(of text: String, _ body: (UnsafeRawBufferPointer) -> Result) -> Result {
  text.utf8.span.withUnsafeBytes(body)
}
END
cat >main.swift <<'END'
import Library

@inline(never) public func sum(_ bytes: UnsafeRawBufferPointer) -> Int { Array(bytes).reduce(0) { $0 + Int($1) } }
@inline(never) public func sum(_ text: String) -> Int { withBytes(of: text) { sum($0) } }

for text in CommandLine.arguments.dropFirst(2) {
  print(CommandLine.arguments[1], text.count, sum(text) == text.utf8.reduce(0) { $0 + Int($1) } ? "right" : "wrong")
}
END

seen=$(for level in -Onone -O; do
  swiftc "$level" -parse-as-library -module-name Library -emit-module -c library.swift -o library.o
  swiftc "$level" -I . main.swift library.o -o sums
  ./sums "$level" abc abcdefghijklmnopqrstuvwxyz
done)
echo "$seen"
[ "$seen" = $'-Onone 3 right\n-Onone 26 right\n-O 3 wrong\n-O 26 right' ]
