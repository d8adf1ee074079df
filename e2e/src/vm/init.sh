#!/bin/busybox sh
# The first process of the virtual machine. If it fails, the kernel panics and QEMU exits.
set -eu
/bin/busybox --install -s /bin
for module in $(cat /modules/order); do insmod "/modules/$module"; done

mkdir -p /dev /disk
mount -t devtmpfs dev /dev
mount -t ext4 -o discard,noinit_itable /dev/vda /disk
cd /disk
mkdir -p dev proc root run/lock sys tmp var/lib var/log
ln -s usr/bin usr/sbin usr/lib usr/lib64 .
ln -s /run var/run
for share in usr etc kernel; do
  mkdir -p $share
  mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 $share $share
done
mount --move /dev dev
mount -t proc proc proc
mount -t sysfs sys sys
ip link set lo up

# systemd does the same.
mount -t cgroup2 -o nsdelegate,memory_recursiveprot cgroup2 sys/fs/cgroup
echo +memory +pids >sys/fs/cgroup/cgroup.subtree_control
mkdir sys/fs/cgroup/session.scope
echo $$ >sys/fs/cgroup/session.scope/cgroup.procs
ulimit -Hn 524288

# The host's /usr has no modules for this kernel.
mkdir -p opt/bin
printf '#!/bin/sh\nexec /sbin/modprobe --dirname /kernel "$@"\n' >opt/bin/modprobe
chmod +x opt/bin/modprobe
echo /opt/bin/modprobe >proc/sys/kernel/modprobe

export HOME=/root PATH=/opt/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin
exec /bin/switch_root . /bin/bash -c '
  mount --make-rshared / && modprobe loop && bash -eu /job.sh
  echo $? >/dev/ttyS1
  echo o >/proc/sysrq-trigger
  sleep infinity'
