#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): ALTER TABLE ... ADD COLUMN ... REFERENCES does not check the existing rows if their values come from an
# identity or from the default of a domain. The foreign key is marked as validated although the rows violate it. With a DEFAULT clause,
# the same statement fails.
#
# Output seen (the two new values, the number of rows in the referenced table, and the number of validated foreign keys):
#   1 7 0 2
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
create table parent (id int primary key)
create table child as select 'row' as note
create domain seven as int default 7
alter table child add a int generated always as identity references parent
alter table child add b seven references parent
select a, b, (select count(*) from parent), (select count(*) from pg_constraint where contype = 'f' and convalidated) from child" | xargs)
echo "$seen"
[ "$seen" = '1 7 0 2' ]
