#!/usr/bin/env bash
# MariaDB 10.11.19 (Debian 12): `mariadb --batch --binary-as-hex` prints a NULL in a blob column as `0x`, exactly like an empty
# blob. Without --binary-as-hex it prints NULL. A dump made with that option therefore loses nulls silently.
#
# Output seen:
#   with the option:    null=0x empty=0x
#   without the option: null=NULL empty=
#
# Exits with 1 if the behaviour changes. Needs Debian 12 with current package lists.
set -euo pipefail

version=1:10.11.19-0+deb12u1
work=$(mktemp -d)
server=
cleanup() {
  if [ -n "$server" ]; then
    kill "$server"
    wait "$server" || true
  fi
  rm -rf "$work"
}
trap cleanup EXIT
cd "$work"

apt-get download -qq "mariadb-server-core=$version" "mariadb-client-core=$version" "libmariadb3=$version" libncurses6 liburing2
for package in ./*.deb; do dpkg -x "$package" root; done
libraries=$(printf '%s:' "$work"/root/usr/lib/*-linux-gnu "$work"/root/lib/*-linux-gnu)
export LD_LIBRARY_PATH=${libraries%:}

mkdir data
root/usr/sbin/mariadbd --no-defaults --basedir="$work/root/usr" --datadir="$work/data" --user="$(id -un)" \
  --skip-networking --skip-grant-tables --socket="$work/socket" >log 2>&1 &
server=$!
query() { root/usr/bin/mariadb --no-defaults --socket="$work/socket" --batch --skip-column-names "$@"; }
for _ in $(seq 120); do
  if query -e 'select 1' >/dev/null 2>&1; then break; fi
  sleep 1
done

query -e "create database d; create table d.t (a blob, b blob); insert into d.t values (null, '')"
with=$(query --binary-as-hex -e 'select * from d.t' | sed 's/^/null=/; s/\t/ empty=/')
without=$(query -e 'select * from d.t' | sed 's/^/null=/; s/\t/ empty=/')
echo "with the option:    $with"
echo "without the option: $without"
[ "$with" = 'null=0x empty=0x' ] && [ "$without" = 'null=NULL empty=' ]
