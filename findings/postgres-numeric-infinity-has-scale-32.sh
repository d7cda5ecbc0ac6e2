#!/usr/bin/env bash
# PostgreSQL 15.18 (Debian 12): in the binary wire format of numeric, the infinities have a display scale of 32, although NaN has 0
# and scale() is null for all three. A server or a test that expects zeros after the sign word does not match these bytes.
#
# Output seen (digit count, weight, sign and scale, 16 bits each):
#   00000000d0000020 00000000f0000020 00000000c0000000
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

seen=$(query "select encode(numeric_send(n), 'hex') from unnest('{Infinity,-Infinity,NaN}'::numeric[]) n" | xargs)
echo "$seen"
[ "$seen" = '00000000d0000020 00000000f0000020 00000000c0000000' ]
