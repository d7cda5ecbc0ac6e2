#!/usr/bin/env bash
# libpg_query 15-4.0.0 rejects a string constant that continues on the next line if a comment precedes the line break. Without the
# comment, it accepts the constant. PostgreSQL 15.18, whose parser the library is derived from, returns `ab` for both statements.
#
# Output seen:
#   without a comment: accepted
#   with a comment: syntax error at or near "'b'"
#
# Exits with 1 if the behaviour changes. Needs Debian 12 and a C compiler.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq libpg-query-dev=15-4.0.0-2 libpg-query1504.0=15-4.0.0-2 2>/dev/null
for package in ./*.deb; do dpkg-deb --extract "$package" root; done

cat >parse.c <<'END'
#include <pg_query.h>
#include <stdio.h>

static void parse(const char *label, const char *statement) {
  PgQueryParseResult result = pg_query_parse(statement);
  printf("%s: %s\n", label, result.error ? result.error->message : "accepted");
}

int main(void) {
  parse("without a comment", "select 'a'\n'b'");
  parse("with a comment", "select 'a' -- comment\n'b'");
}
END
libraries=$(echo "$work"/root/usr/lib/*-linux-gnu)
cc parse.c -o parse -Iroot/usr/include -L"$libraries" -Wl,-rpath,"$libraries" -lpg_query

seen=$(./parse)
echo "$seen"
[ "$seen" = $'without a comment: accepted\nwith a comment: syntax error at or near "\'b\'"' ]
