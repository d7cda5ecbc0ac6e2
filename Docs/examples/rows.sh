#!/usr/bin/env bash
# Creates a table and works with its rows over the JSON API, using only curl (7.84 or newer).
#
#   . Cluster/.local/env        # FS_ENDPOINTS, FS_CA, FS_TOKEN
#   Docs/examples/rows.sh
set -euo pipefail
node=${FS_ENDPOINTS%%,*} # any node will do

# fs METHOD PATH [curl arguments]
fs() {
  curl --silent --show-error --fail-with-body --cacert "$FS_CA" -H "authorization: Bearer $FS_TOKEN" \
    -X "$1" "https://${node#https://}/v1/$2" "${@:3}"
}

fs POST tables -o /dev/null --json '{"name":"planets","primary_key":["name"],
  "columns":[{"name":"name","type":"text"},{"name":"moons","type":"int64"}]}'

# An idempotency key makes a write safe to retry, even if its outcome is unknown.
for planet in earth mars; do
  fs PUT "tables/planets/rows/$planet" -H "idempotency-key: $RANDOM-$RANDOM" --json '{"moons":1}'
done

# Compare and set: the second update fails because its etag is stale.
etag=$(fs GET tables/planets/rows/mars -o /dev/null -w '%header{etag}')
fs PATCH tables/planets/rows/mars -H "if-match: $etag" --json '{"moons":2}'
fs PATCH tables/planets/rows/mars -H "if-match: $etag" --json '{"moons":3}' 2>/dev/null || echo

fs GET tables/planets/rows -H 'accept: application/x-ndjson'

fs DELETE 'tables/planets?confirm=planets'
