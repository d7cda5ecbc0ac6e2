#!/usr/bin/env bash
# libpg_query 15-4.0.0: the first call on each thread creates a thread-specific data key, and the key is never deleted. A
# process has 1 024 keys, so a server that parses on a thread per connection uses them all up, although every thread has
# exited. The parser keeps working. The next library that needs a key fails instead: LMDB's mdb_env_open returns EAGAIN.
#
# Output seen (threads that parsed one statement, result of pthread_key_create):
#   100 Success
#   1100 Resource temporarily unavailable
#
# Exits with 1 if the behaviour changes. Needs Debian 12, a C compiler and libprotobuf-c-dev.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
apt-get download -qq libpg-query-dev=15-4.0.0-2 libpg-query1504.0=15-4.0.0-2 2>/dev/null
for package in ./*.deb; do dpkg-deb --extract "$package" root; done

cat >keys.c <<'END'
#include <pg_query.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void *parse(void *unused) {
  pg_query_free_parse_result(pg_query_parse("SELECT 1"));
  return unused;
}

int main(int count, char **arguments) {
  for (int i = 0; i < atoi(arguments[1]); i++) {
    pthread_t thread;
    pthread_create(&thread, NULL, parse, NULL);
    pthread_join(thread, NULL);
  }
  pthread_key_t key;
  printf("%s %s\n", arguments[1], strerror(pthread_key_create(&key, NULL)));
}
END
libraries=$(echo "$work"/root/usr/lib/*-linux-gnu)
cc keys.c -o keys -pthread -Iroot/usr/include -L"$libraries" -Wl,-rpath,"$libraries" -lpg_query -lprotobuf-c

seen=$(./keys 100 && ./keys 1100)
echo "$seen"
[ "$seen" = $'100 Success\n1100 Resource temporarily unavailable' ]
