#!/usr/bin/env bash
# libpg_query 17-6.1.0 rejects the type `time without time zone` if a comment follows `without`. Version 15-4.0.0 and PostgreSQL 15.18
# accept it. The library makes comments tokens, and the parser's lookahead does not skip them. `NOT /* comment */ IN` fails for the
# same reason, in both versions of the library.
#
# Output seen:
#   accepted
#   syntax error at or near "without"
#   syntax error at or near "in"
#
# Exits with 1 if the behaviour changes. Needs Debian 12 or 13 and a C compiler.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$("$(dirname "$0")/../Cluster/lib/libpg-query" "$work/library")
cd "$work"

cat >parse.c <<'END'
#include <pg_query.h>
#include <stdio.h>

static void parse(const char *statement) {
  PgQueryParseResult result = pg_query_parse(statement);
  puts(result.error ? result.error->message : "accepted");
}

int main(void) {
  parse("select '12:00'::time without time zone");
  parse("select '12:00'::time without /* comment */ time zone");
  parse("select 1 not /* comment */ in (2)");
}
END
cc parse.c -o parse -I"$prefix/include" "$prefix/lib/libpg_query.a"

seen=$(./parse)
echo "$seen"
[ "$seen" = $'accepted\nsyntax error at or near "without"\nsyntax error at or near "in"' ]
