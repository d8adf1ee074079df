#!/usr/bin/env bash
# Runs the benchmarks of docs/measurements.md with a `taskstore` binary: all of them, or the named ones.
set -euo pipefail
TASKSTORE=$(realpath "${1:?usage: $0 BINARY [BENCHMARK...]}")
export TASKSTORE
shift
cd "$(dirname "$0")/.."

compare() { cargo xtask bench-redis "$@" --binary "$TASKSTORE"; }
scenario() { "$TASKSTORE" bench --scenarios "$@"; }

run() {
  case $1 in
    throughput) compare --rounds 3 --seconds 2 ;;
    records)
      compare records --languages go --rounds 5 --seconds 1
      compare records --languages typescript,rust --no-etcd --callers 64 --seconds 1
      compare records --languages go --no-etcd --callers 64 --calls get,put --keys 300000 --seconds 1
      ;;
    growth) compare --arrivals --growth-only --rounds 1 --seconds 45 ;;
    backlog) scenario volume --seconds 1 ;;
    depth) TASKSTORE_MEMORY_LIMIT=8Gi scenario depth --tasks 8000000 --log-budget-bytes 4186963968 ;;
    scale-out) e2e/scale-out.sh "$TASKSTORE" ;;
    backup) scenario backup --tasks 300000 --clients 16 --seconds 1 ;;
    failover) scenario leader-kill --seconds 3 ;;
    standby) scenario standby --tasks 100000 --seconds 10 ;;
    celery) cd node/clients/python && PYTHONPATH=src python3 tests/speed.py 3 600 ;;
    typescript) cd node/clients/typescript && npm ci && npm run build && npm ci --prefix bench && node bench/bench.js 3 5000 ;;
    go) go run -C node/clients/go/bench . -scale 0.3 -taskstore "$TASKSTORE" -postgres "$(pg_config --bindir)" ;;
    *) echo "unknown benchmark: $1" >&2 && exit 2 ;;
  esac
}

[ $# -gt 0 ] || set -- throughput records growth backlog depth scale-out backup failover standby celery typescript go
for name in "$@"; do
  echo "== $name"
  (run "$name")
done
