# Keeps a daemon running in a cgroup of its own, as a service manager would. The cgroups are below $CGROUP, the
# logs in $HOME_FOLDER/logs. The first process of each machine sources this file.
set -u
supervise() {
  local name=$1
  shift
  : >"$HOME_FOLDER/logs/$name.log"
  while :; do
    (
      echo 0 >"$CGROUP/$name/cgroup.procs"
      exec "$@" >>"$HOME_FOLDER/logs/$name.log" 2>&1 </dev/null
    )
    sleep 1
  done &
}
