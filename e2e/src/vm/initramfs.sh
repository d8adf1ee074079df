# Prints an initramfs with BusyBox, init.sh and the modules that init.sh needs. Run it in an empty directory.
set -euo pipefail
kernel=$1 release=$2 busybox=$3

# Since Debian 13, packages have all their files in /usr.
[ -e "$kernel/lib" ] || ln -s usr/lib "$kernel/lib"
[ -e "$busybox/bin" ] || busybox=$busybox/usr
[ -e "$kernel/lib/modules/$release/modules.dep" ] || depmod --basedir "$kernel" "$release"

mkdir bin modules
cp "$busybox/bin/busybox" bin
install "$(dirname "$0")/init.sh" init
modprobe --dirname "$kernel" --set-version "$release" --show-depends --all virtio_pci virtio_blk 9pnet_virtio 9p ext4 |
  sed -n 's/^insmod //p' | awk '!seen[$0]++' | while read -r module; do
  cp "$module" modules
  basename "$module" >>modules/order
done
find . | bin/busybox cpio -o -H newc
