# The first process of the control plane, which keeps its daemons running. DNS and the provisioner run here and
# not in pods, so that any worker can be killed without stopping them.
. "$STATE/config/supervise.sh"
PKI=$STATE/pki

# The cluster never survives a reboot of the machine, so fsync would gain nothing here. Without it the disk is
# free for what is being tested.
supervise etcd "$STATE/bin/etcd" --name=control --data-dir="$MACHINE_DIR/etcd" --unsafe-no-fsync \
  --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379 \
  --listen-peer-urls=http://127.0.0.1:2380 --initial-advertise-peer-urls=http://127.0.0.1:2380 \
  --initial-cluster=control=http://127.0.0.1:2380 --log-level=warn

supervise kube-apiserver "$STATE/bin/kube-apiserver" \
  --advertise-address="$ADDRESS" --secure-port=6443 --etcd-servers=http://127.0.0.1:2379 \
  --client-ca-file="$PKI/ca.crt" --tls-cert-file="$PKI/apiserver.crt" --tls-private-key-file="$PKI/apiserver.key" \
  --service-account-issuer=https://kubernetes.default.svc.cluster.local \
  --service-account-key-file="$PKI/tokens.pub" --service-account-signing-key-file="$PKI/tokens.key" \
  --service-cluster-ip-range="$SERVICES" --authorization-mode=Node,RBAC \
  --enable-admission-plugins=NodeRestriction --kubelet-preferred-address-types=InternalIP \
  --kubelet-certificate-authority="$PKI/ca.crt" \
  --kubelet-client-certificate="$PKI/apiserver-to-kubelet.crt" --kubelet-client-key="$PKI/apiserver-to-kubelet.key" \
  --requestheader-client-ca-file="$PKI/ca.crt" --requestheader-allowed-names=aggregator \
  --requestheader-username-headers=X-Remote-User --requestheader-group-headers=X-Remote-Group \
  --requestheader-extra-headers-prefix=X-Remote-Extra- \
  --proxy-client-cert-file="$PKI/aggregator.crt" --proxy-client-key-file="$PKI/aggregator.key" \
  --audit-policy-file="$STATE/config/audit.yaml" --audit-log-path="$MACHINE_DIR/logs/audit.log" \
  --allow-privileged=true --profiling=false

supervise kube-controller-manager "$STATE/bin/kube-controller-manager" \
  --kubeconfig="$PKI/kube-controller-manager.kubeconfig" \
  --root-ca-file="$PKI/ca.crt" --service-account-private-key-file="$PKI/tokens.key" \
  --use-service-account-credentials=true --leader-elect=false --bind-address=127.0.0.1 \
  --node-monitor-period=2s --node-monitor-grace-period=25s --profiling=false

supervise kube-scheduler "$STATE/bin/kube-scheduler" --kubeconfig="$PKI/kube-scheduler.kubeconfig" \
  --leader-elect=false --bind-address=127.0.0.1 --profiling=false

supervise coredns "$STATE/bin/coredns" -conf "$MACHINE_DIR/Corefile"

# This kube-proxy serves the machine itself, whose route to all services leads here. It has a /run of its own,
# because iptables keeps its lock there.
supervise kube-proxy unshare --mount --propagation slave sh -c \
  'mount -t tmpfs -o mode=755 control /run && exec "$@"' sh \
  "$STATE/bin/kube-proxy" --config="$MACHINE_DIR/kube-proxy.yaml"

supervise local-provisioner "$STATE/bin/taskstore-e2e" cluster provision \
  --kubeconfig="$PKI/local-provisioner.kubeconfig" --volumes="$STATE/volumes"
wait
