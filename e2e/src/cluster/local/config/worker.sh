# The first process of a worker node. It sets up the node's own view of the machine, then keeps three daemons
# running. Everything here ends with this process, as in a power cut: its process, mount and network namespaces
# hold the whole node except for its disk.
. "$STATE/config/supervise.sh"
hostname "$NODE"

# The node has its own /var/lib, /var/log and /run. So daemons keep their default paths, and no kubelet cleans
# up the pod logs of another node. The cluster's directory is bound first, because the next mount hides it.
mkdir -p "$HOME_FOLDER/var-lib/"{kubelet,containerd,cni,taskstore-local} "$HOME_FOLDER/var-log"
mount --bind "$HOME_FOLDER/var-log" /var/log
mount --rbind "$STATE" "$HOME_FOLDER/var-lib/taskstore-local"
mount --rbind "$HOME_FOLDER/var-lib" /var/lib
mount -t tmpfs -o mode=755 "$NODE" /run
rm -f "$HOME_FOLDER/containerd.sock"

supervise containerd containerd --config "$HOME_FOLDER/containerd.toml"
until [ -S "$HOME_FOLDER/containerd.sock" ]; do sleep 0.05; done
supervise kubelet "$STATE/bin/kubelet" \
  --config="$HOME_FOLDER/kubelet.yaml" \
  --kubeconfig="$HOME_FOLDER/kubelet.kubeconfig" \
  --hostname-override="$NODE" --node-ip="$ADDRESS" \
  --node-labels="topology.kubernetes.io/region=local${ZONE:+,topology.kubernetes.io/zone=$ZONE}"
supervise kube-proxy "$STATE/bin/kube-proxy" --config="$HOME_FOLDER/kube-proxy.yaml"
wait
