#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): ALTER COLUMN ... DROP EXPRESSION works on a table with partitions, but is refused once a partition has
# partitions of its own. The error asks to include the child tables, although the statement has no ONLY.
#
# Output seen (the generated columns that remain with two levels, the error with three, and the generated columns that remain then):
#   0 ERROR: ALTER TABLE / DROP EXPRESSION must be applied to child tables too 3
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
create table two (a int, b int generated always as (a + 1) stored) partition by list (a)
create table two_leaf partition of two default
alter table two alter column b drop expression
select count(*) from pg_attribute where length(attgenerated::text) > 0
create table three (a int, b int generated always as (a + 1) stored) partition by list (a)
create table three_middle partition of three default partition by list (a)
create table three_leaf partition of three_middle default
alter table three alter column b drop expression
select count(*) from pg_attribute where length(attgenerated::text) > 0" | xargs)
echo "$seen"
[ "$seen" = '0 ERROR: ALTER TABLE / DROP EXPRESSION must be applied to child tables too 3' ]
