#!/usr/bin/env bash
# tpchgen-cli 4.0.0: at scale factor 0.002 it exits with 0 and no warning, but its table partsupp repeats primary keys
# (ps_partkey, ps_suppkey), so the data cannot be loaded into the TPC-H schema. At 0.01 the keys are unique.
#
# Output seen (scale, rows, keys that occur more than once):
#   0.002 1600 60
#   0.01 8000 0
#
# Exits with 1 if the behaviour changes. Needs python3-venv.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet tpchgen-cli==4.0.0

seen=$(for scale in 0.002 0.01; do
  venv/bin/tpchgen-cli tbl --scale-factor "$scale" --tables partsupp --output-dir "$scale" >/dev/null
  echo "$scale $(wc -l <"$scale/partsupp.tbl") $(cut -d'|' -f1,2 "$scale/partsupp.tbl" | sort | uniq -d | wc -l)"
done)
echo "$seen"
[ "$seen" = $'0.002 1600 60\n0.01 8000 0' ]
