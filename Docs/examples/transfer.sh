#!/usr/bin/env bash
# Moves money between two accounts in a transaction, and runs it again after a conflict. Needs curl 7.84 or newer.
#
#   . Cluster/.local/env        # FS_ENDPOINTS, FS_CA, FS_TOKEN
#   Docs/examples/transfer.sh
set -euo pipefail
node=${FS_ENDPOINTS%%,*} # any node will do

# fs METHOD PATH [curl arguments]
fs() {
  curl --silent --show-error --fail --cacert "$FS_CA" -H "authorization: Bearer $FS_TOKEN" \
    -X "$1" "https://${node#https://}/v1/$2" "${@:3}"
}

# add TRANSACTION ACCOUNT AMOUNT. The lock makes concurrent transfers wait for each other.
add() {
  local row
  row=$(fs GET "tables/wallets/rows/$2?columns=balance" -H "fs-transaction: $1" -H 'fs-lock: update') || return
  fs PATCH "tables/wallets/rows/$2" -H "fs-transaction: $1" --json "{\"balance\":$((${row//[^0-9-]/} + $3))}"
}

# transfer FROM TO AMOUNT
transfer() {
  local location id
  for _ in {1..20}; do
    location=$(fs POST transactions --json '{"isolation":"read-committed"}' -o /dev/null -w '%header{location}')
    id=${location##*/}
    if add "$id" "$1" "-$3" && add "$id" "$2" "$3" && fs POST "transactions/$id/commit" -o /dev/null; then return; fi
    # Only a successful rollback proves that the transaction has not committed, and that it is safe to run it again.
    if ! fs POST "transactions/$id/rollback" -o /dev/null; then
      [[ $(fs GET "transactions/$id") == *'"committed"'* ]]
      return
    fi
    sleep "0.0$((RANDOM % 10))"
  done
  return 1
}

fs POST tables -o /dev/null --json '{"name":"wallets","primary_key":["owner"],
  "columns":[{"name":"owner","type":"text"},{"name":"balance","type":"int64"}]}'
for owner in ada grace; do fs PUT "tables/wallets/rows/$owner" --json '{"balance":100}'; done

# These two lock the rows in opposite order. If they deadlock, one of them is rolled back and runs again.
transfer ada grace 30 &
transfer grace ada 5
wait $!

fs GET tables/wallets/rows -H 'accept: application/x-ndjson'

fs DELETE 'tables/wallets?confirm=wallets'
