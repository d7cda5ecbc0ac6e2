#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): equal arrays can have different binary wire formats. A slice keeps the "has nulls" flag of its source
# although it contains no null, so a test or a cache that compares the bytes of two servers sees a difference.
#
# Output seen (the flag of a literal {1}, the flag of {1} as a slice of {1,NULL}, and whether the two are equal):
#   00000000 00000001 t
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

flag() { echo "encode(substring(array_send($1) from 5 for 4), 'hex')"; }
seen=$(query "select $(flag a), $(flag b), a = b from (values ('{1}'::int[], ('{1,NULL}'::int[])[1:1])) v(a, b)" | xargs)
echo "$seen"
[ "$seen" = '00000000 00000001 t' ]
