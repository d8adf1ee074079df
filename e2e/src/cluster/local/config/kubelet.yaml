# The kubelet of one worker. Four kubelets share one machine, so each offers only a quarter of it. None removes
# images or evicts pods because the shared disk is full.
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
address: @ADDRESS@
healthzBindAddress: 127.0.0.1
authentication:
  anonymous: { enabled: false }
  webhook: { enabled: true }
  x509: { clientCAFile: @PKI@/ca.crt }
authorization: { mode: Webhook }
tlsCertFile: @PKI@/@NODE@.crt
tlsPrivateKeyFile: @PKI@/@NODE@.key
containerRuntimeEndpoint: unix://@HOME@/containerd.sock
cgroupDriver: cgroupfs
cgroupRoot: @CGROUP@
failCgroupV1: false
failSwapOn: false
enforceNodeAllocatable: []
systemReserved: { cpu: @RESERVED_CPU@, memory: @RESERVED_MEMORY@ }
maxPods: 100
clusterDNS: [@DNS@]
clusterDomain: cluster.local
resolvConf: @HOME@/resolv.conf
# A threshold of exactly 0% switches a signal off.
evictionHard:
  memory.available: 0%
  nodefs.available: 0%
  nodefs.inodesFree: 0%
  imagefs.available: 0%
  imagefs.inodesFree: 0%
imageGCHighThresholdPercent: 100
imageMinimumGCAge: 240h
nodeLeaseDurationSeconds: 20
nodeStatusUpdateFrequency: 5s
shutdownGracePeriod: 0s
volumePluginDir: /var/lib/kubelet/plugins-exec
