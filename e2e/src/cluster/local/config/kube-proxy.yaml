apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
mode: iptables
hostnameOverride: @NODE@
clientConnection: { kubeconfig: @PKI@/kube-proxy.kubeconfig }
clusterCIDR: @PODS@
healthzBindAddress: 127.0.0.1:10256
metricsBindAddress: 127.0.0.1:10249
iptables: { minSyncPeriod: 200ms }
# These limits apply to the whole machine, so kube-proxy must not change them.
conntrack: { maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s }
