#!/usr/bin/env bash
# Compares the throughput of one store and of three, with every member capped at the same share of a core. Needs root.
set -euo pipefail
taskstore=$(realpath "${1:?usage: $0 BINARY [ROUNDS] [PERCENT_OF_A_CORE]}")
rounds=${2:-3}
# A short period keeps a throttled member's pauses far below the election timeout.
period_us=20000
quota_us=$((period_us * ${3:-10} / 100))
# With less idle time, the machine may be the limit, and not the cap.
idle_percent_min=20

root=/sys/fs/cgroup
[ -f $root/cgroup.controllers ] || root=$root/cpu
results=$(mktemp -d)
clean_up() {
  for bench in $(jobs -p); do pkill -P "$bench"; kill "$bench"; done || true
  wait
  find $root -maxdepth 1 -name "taskstore-scale-out-$$-*" -delete
  rm -r "$results"
}
trap clean_up EXIT

cap() {
  local group=$root/taskstore-scale-out-$$-$1
  mkdir "$group"
  if [ -f "$group/cpu.max" ]; then
    echo "$quota_us $period_us" > "$group/cpu.max"
  else
    echo $period_us > "$group/cpu.cfs_period_us"
    echo $quota_us > "$group/cpu.cfs_quota_us"
  fi
  echo "$1" > "$group/cgroup.procs"
}

# Prints the idle time and the total time of all cores, in ticks.
ticks() { awk '$1 == "cpu" { for (i = 2; i <= 9; i++) all += $i; print $5 + $6, all }' /proc/stat; }

# Sets `rate` to the tasks per second of this many stores together, and `idle` to the machine's idle time in percent.
measure() {
  local benches=() store bench member idle_before all_before idle_after all_after
  rm -f "$results"/*
  for store in $(seq "$1"); do
    "$taskstore" bench --scenarios cycle --clients 64 --shared-client --seconds 15 --json > "$results/$store" &
    benches+=($!)
  done
  for bench in "${benches[@]}"; do
    until [ "$(pgrep -c -P "$bench")" = 3 ]; do kill -0 "$bench" && sleep 0.05; done
    for member in $(pgrep -P "$bench"); do cap "$member"; done
  done
  sleep 5
  read -r idle_before all_before < <(ticks)
  sleep 10
  read -r idle_after all_after < <(ticks)
  for bench in "${benches[@]}"; do wait "$bench"; done
  rate=$(jq -s 'map(.cycles_per_second) | add | round' "$results"/*)
  idle=$((100 * (idle_after - idle_before) / (all_after - all_before)))
}

for round in $(seq "$rounds"); do
  measure 1
  one=$rate
  measure 3
  verdict=$(jq -n "$rate / $one * 100 | round / 100")" times"
  [ $idle -ge $idle_percent_min ] || verdict="discarded"
  echo "round $round: one store $one tasks/s, three stores $rate, machine $idle% idle: $verdict"
done
