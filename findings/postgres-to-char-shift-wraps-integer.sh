#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): the pattern V of to_char multiplies an integer by a power of ten in 32 bits, without a check for
# overflow. The result has the wrong digits and sign, although the template is wide enough. The same value as a bigint is right.
#
# Output seen:
#   -1294967296 3000000000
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

seen=$(query "select to_char(300000000, '9999999999V9'), to_char(300000000::bigint, '9999999999V9')" | xargs)
echo "$seen"
[ "$seen" = '-1294967296 3000000000' ]
