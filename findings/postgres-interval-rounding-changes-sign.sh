#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): rounding the largest interval to fewer fractional digits overflows without an error, and gives a
# negative interval. The value is valid without a precision.
#
# Output seen:
#   2562047788:00:54.775807 -2562047788:00:54.7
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

seen=$(query "select i, i::interval(1) from (values (interval '2562047788:00:54.775807')) v(i)" | xargs)
echo "$seen"
[ "$seen" = '2562047788:00:54.775807 -2562047788:00:54.7' ]
