# The first process of a worker node. It sets up the node's own view of the machine, then keeps three daemons
# running. Everything here ends with this process, as in a power cut: its process, mount and network namespaces
# hold the whole node except for its disk.
. "$STATE/config/supervise.sh"
hostname "$NODE"

# The node has its own /var/lib, /var/log and /run. So daemons keep their default paths, and no kubelet cleans
# up the pod logs of another node. The cluster's directory is bound first, because the next mount hides it.
mkdir -p "$MACHINE_DIR/var-lib/"{kubelet,containerd,cni,taskstore-local} "$MACHINE_DIR/var-log"
mount --bind "$MACHINE_DIR/var-log" /var/log
mount --rbind "$STATE" "$MACHINE_DIR/var-lib/taskstore-local"
mount --rbind "$MACHINE_DIR/var-lib" /var/lib
mount -t tmpfs -o mode=755 "$NODE" /run
rm -f "$MACHINE_DIR/containerd.sock"

supervise containerd containerd --config "$MACHINE_DIR/containerd.toml"
until [ -S "$MACHINE_DIR/containerd.sock" ]; do sleep 0.05; done
supervise kubelet "$STATE/bin/kubelet" \
  --config="$MACHINE_DIR/kubelet.yaml" \
  --kubeconfig="$MACHINE_DIR/kubelet.kubeconfig" \
  --hostname-override="$NODE" --node-ip="$ADDRESS" \
  --node-labels="topology.kubernetes.io/region=local${ZONE:+,topology.kubernetes.io/zone=$ZONE}"
supervise kube-proxy "$STATE/bin/kube-proxy" --config="$MACHINE_DIR/kube-proxy.yaml"
wait
