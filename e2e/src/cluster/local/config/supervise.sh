# Keeps a daemon running in a cgroup of its own, as a service manager would. The cgroups are below $CGROUP, the
# logs in $MACHINE_DIR/logs. The first process of each machine sources this file.
set -u
supervise() {
  local name=$1
  shift
  : >"$MACHINE_DIR/logs/$name.log"
  while :; do
    (
      echo 0 >"$CGROUP/$name/cgroup.procs"
      exec "$@" >>"$MACHINE_DIR/logs/$name.log" 2>&1 </dev/null
    )
    sleep 1
  done &
}
