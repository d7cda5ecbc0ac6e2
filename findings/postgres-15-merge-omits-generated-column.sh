#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): MERGE can insert a row without computing its stored generated column. That happens if the table has an
# inheritor and a statement-level BEFORE UPDATE trigger, and the statement also has an UPDATE action that assigns none of the column's
# inputs. A logical subscriber computes the column itself, so the two servers then differ although every change was replicated.
#
# Output seen (the input and the generated value after such a MERGE, and after the same without the UPDATE action):
#   4:null 4:5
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

merge() { echo "merge into item using (values ($1)) source (key) on id = key $2 when not matched then insert (id, input) values (key, 4)"; }
seen=$(query "create table item (id int, input int, next int generated always as (input + 1) stored)
create table child () inherits (item)
create function nothing() returns trigger language plpgsql as 'begin return null; end'
create trigger idle before update on item for each statement execute function nothing()
$(merge 1 'when matched then update set id = 0')
$(merge 2 '')
select input || ':' || coalesce(next::text, 'null') from item order by id" | xargs)
echo "$seen"
[ "$seen" = '4:null 4:5' ]
