#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): when MERGE updates a row so that it moves to another partition, the transition table of the statement
# trigger for UPDATE does not have the row. After an UPDATE that makes the same move, it does.
#
# Output seen (the number of new rows that the trigger sees after UPDATE, and after MERGE):
#   1 0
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
create table t (id int, zone int) partition by list (zone)
create table one partition of t for values in (1)
create table two partition of t for values in (2)
insert into t values (1, 1), (2, 1)
create table seen (number serial, rows bigint)
create function note() returns trigger language plpgsql as \$\$ begin insert into seen (rows) select count(*) from added; return null; end \$\$
create trigger updated after update on t referencing new table as added for each statement execute function note()
update t set zone = 2 where id = 1
merge into t using (values (2)) s (id) on t.id = s.id when matched then update set zone = 2
select rows from seen order by number" | xargs)
echo "$seen"
[ "$seen" = '1 0' ]
