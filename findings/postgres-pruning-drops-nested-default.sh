#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): a query omits a row that satisfies the first arm of an OR. The row is in the default partition of a
# partition that is itself partitioned, and that arm follows from the bounds of the latter. The arm alone finds the row, and so does
# the whole condition with enable_partition_pruning off. Version 17.10 gave the same result, and 18.6 found the row.
#
# Output seen (the rows that "a >= 1" finds, those of "a >= 1 or c = 5", and the latter without pruning):
#   1 0 1
#
# Exits with 1 if the behaviour changes. Needs Debian 12 with current package lists.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq postgresql-15=15.18-0+deb12u1 libpq5 libxml2 libicu72 libldap-2.5-0
for package in ./*.deb; do dpkg -x "$package" root; done
libraries=$(printf '%s:' "$work"/root/usr/lib/*-linux-gnu)
export LD_LIBRARY_PATH=${libraries%:}

# PostgreSQL does not run as root.
launcher=()
if [ "$(id -u)" = 0 ]; then
  chown nobody .
  launcher=(setpriv --reuid nobody --regid nogroup --clear-groups)
fi
"${launcher[@]}" root/usr/lib/postgresql/15/bin/initdb --no-sync --no-locale data >/dev/null
query() {
  "${launcher[@]}" root/usr/lib/postgresql/15/bin/postgres --single -D data postgres <<<"$1" 2>&1 |
    sed -n -e 's/.* = "\(.*\)".*/\1/p' -e 's/.*\(ERROR: .*\)/\1/p'
}

seen=$(query "
create table t (a int, b int, c int) partition by range (a, b)
create table middle partition of t for values from (1, 2) to (3, 3) partition by range (a)
create table high partition of middle for values from (2) to (maxvalue)
create table rest partition of middle default
insert into t values (1, 3, 0)
select count(*) from t where a >= 1
select count(*) from t where a >= 1 or c = 5
set enable_partition_pruning = off
select count(*) from t where a >= 1 or c = 5" | xargs)
echo "$seen"
[ "$seen" = '1 0 1' ]
