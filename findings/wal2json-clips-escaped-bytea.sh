#!/usr/bin/env bash
# wal2json 2.5 on PostgreSQL 15.18 (Debian 12): with bytea_output = escape, the plugin leaves out the first two characters of every
# bytea value, as if they were the prefix of the hexadecimal format. It reports no error, so a consumer silently gets other bytes.
#
# Output seen (the value 'abcdef' with bytea_output set to hex, and to escape):
#   616263646566 cdef
#
# Exits with 1 if the behaviour changes. Needs Debian 12 with current package lists.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq postgresql-15=15.18-0+deb12u1 postgresql-15-wal2json=2.5-1+b1 libpq5 libxml2 libicu72 libldap-2.5-0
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

peek="select data::json #>> '{change,0,columnvalues,0}' as decoded from pg_logical_slot_peek_changes('s', null, null)"
seen=$(
  "${launcher[@]}" root/usr/lib/postgresql/15/bin/postgres --single -D data -c wal_level=logical postgres 2>&1 <<END |
create table t (b bytea)
select pg_create_logical_replication_slot('s', 'wal2json')
insert into t values ('abcdef')
$peek
set bytea_output = escape
$peek
END
    sed -n -e 's/.*decoded = "\(.*\)".*/\1/p' -e 's/.*\(ERROR: .*\)/\1/p' | xargs
)
echo "$seen"
[ "$seen" = '616263646566 cdef' ]
