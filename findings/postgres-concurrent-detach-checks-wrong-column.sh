#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): DETACH PARTITION CONCURRENTLY adds a check for the former bound to the detached table and to its own
# partitions. A partition whose columns are in another order gets that check on the wrong column, and then rejects valid rows.
#
# Output seen (the check of the detached table, that of its partition, and the insertion of a row within the bound):
#   CHECK (((k IS NOT NULL) AND (k < 10)))
#   CHECK (((v IS NOT NULL) AND (v < 10)))
#   ERROR:  new row for relation "leaf" violates check constraint "middle_k_check"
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
create table root (k int, v int) partition by range (k)
create table middle partition of root for values from (minvalue) to (10) partition by list (k)
create table leaf (v int, k int)
alter table middle attach partition leaf for values in (1)
alter table root detach partition middle concurrently
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'middle'::regclass
select pg_get_constraintdef(oid) from pg_constraint where conrelid = 'leaf'::regclass
insert into middle values (1, 50)")
echo "$seen"
[ "$seen" = 'CHECK (((k IS NOT NULL) AND (k < 10)))
CHECK (((v IS NOT NULL) AND (v < 10)))
ERROR:  new row for relation "leaf" violates check constraint "middle_k_check"' ]
