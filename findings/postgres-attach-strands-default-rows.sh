#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): ATTACH PARTITION ... FOR VALUES IN (NULL, 4) succeeds although the default partition has a row with the
# key 4. The row stays in the wrong partition, so queries for that key miss it, and a unique constraint accepts a
# duplicate. Without the NULL in the list, the statement fails as it should.
#
# Output seen (the rows that "a = 4" finds after the attachment, and then all keys of the unique column after an insert of 4):
#   0 4,4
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
create table t (a int unique) partition by list (a)
create table rest partition of t default
insert into t values (4)
create table listed (a int)
alter table t attach partition listed for values in (null, 4)
select count(*) from t where a = 4
insert into t values (4)
select string_agg(a::text, ',') from t" | xargs)
echo "$seen"
[ "$seen" = '0 4,4' ]
