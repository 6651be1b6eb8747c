apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
authentication:
  x509: {clientCAFile: /run/node/ca.crt}
  webhook: {enabled: false}
  anonymous: {enabled: false}
authorization: {mode: AlwaysAllow}
clusterDNS: [10.244.0.1]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: /var/lib/kubelet/volume-plugins

# With the default of a minute, the run would wait that long for each change of a Secret.
syncFrequency: 10s

# The kubelet compares the kernel's settings with those that it wants, and never writes them.
protectKernelDefaults: true
oomScoreAdj: 0
failSwapOn: false

# Others fill the disk too, and a removed image could not be pulled again.
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
