#!/usr/bin/env bash
# wal2json 2.5 on PostgreSQL 15.18 (Debian 12), format version 1: a logical message that is not transactional gets a comma before it if
# the transaction that was decoded just before had several changes. The plugin reports no error, but that output is not JSON.
#
# Output seen (the start of the same message when it comes first, and when it follows an insertion of two rows):
#   {"change":[{"kind":"message" {"change":[,{"kind":"message"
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

emit="select pg_logical_emit_message(false, 'p', 'text')"
seen=$(
  "${launcher[@]}" root/usr/lib/postgresql/15/bin/postgres --single -D data -c wal_level=logical postgres 2>&1 <<END |
create table t (k int)
select pg_create_logical_replication_slot('s', 'wal2json')
$emit
insert into t values (1), (2)
$emit
insert into t values (3)
select data as decoded from pg_logical_slot_peek_changes('s', null, null)
END
    sed -n -e 's/.*decoded = "\(.*"kind":"message"\).*/\1/p' -e 's/.*\(ERROR: .*\)/\1/p' | paste -sd ' '
)
echo "$seen"
[ "$seen" = '{"change":[{"kind":"message" {"change":[,{"kind":"message"' ]
