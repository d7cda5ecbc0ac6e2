#!/usr/bin/env bash
# libpg_query 15-4.0.0: pg_query_scan reports a wrong end for an identifier or a string with Unicode escapes. The token seems to
# have one byte or none, so a program that rebuilds a statement from its tokens loses the rest of it. Other quoted tokens
# have the right end. pglast 8.9, which contains a later release, reports both correctly.
#
# Output seen (token, start, end):
#   "abc" 0 5
#   U&"abc" 0 1
#   U&'abc' 0 0
#
# Exits with 1 if the behaviour changes. Needs Debian 12, a C compiler and libprotobuf-c-dev.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq libpg-query-dev=15-4.0.0-2 libpg-query1504.0=15-4.0.0-2 2>/dev/null
for package in ./*.deb; do dpkg-deb --extract "$package" root; done

cat >scan.c <<'END'
#include <pg_query.h>
#include <pg_query/pg_query.pb-c.h>
#include <stdio.h>

int main(int count, char **arguments) {
  for (int i = 1; i < count; i++) {
    PgQueryScanResult result = pg_query_scan(arguments[i]);
    PgQuery__ScanResult *scan = pg_query__scan_result__unpack(NULL, result.pbuf.len, (void *)result.pbuf.data);
    printf("%s %d %d\n", arguments[i], scan->tokens[0]->start, scan->tokens[0]->end);
  }
}
END
libraries=$(echo "$work"/root/usr/lib/*-linux-gnu)
cc scan.c -o scan -Iroot/usr/include -L"$libraries" -Wl,-rpath,"$libraries" -lpg_query -lprotobuf-c

seen=$(./scan '"abc"' 'U&"abc"' "U&'abc'")
echo "$seen"
[ "$seen" = $'"abc" 0 5\nU&"abc" 0 1\nU&\'abc\' 0 0' ]
