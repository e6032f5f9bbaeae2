# No registry has klamm's image. Build it, and push or load it yourself (docs/install.md).
image:
  repository: localhost/klamm
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# combined: the controllers are brokers too. split: they are only controllers.
# This value, controllers.replicas and clusterId cannot change after the installation.
quorum: combined
# The default is derived from the namespace and the release's name.
clusterId: ""
clusterDomain: cluster.local

# Keys of server.properties for all nodes. A change restarts the nodes one at a time.
# The default replication factors and minimum ISRs follow from the number of brokers.
config: {}

controllers:
  replicas: 3
  storage: {size: 10Gi, className: ""}
  # klamm sizes its buffers by the memory limit.
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []

# Nodes that are only brokers. Run klamm broker decommission before you lower their number.
brokers:
  # The default is 0 for a combined quorum, and 3 for a split one.
  replicas: null
  storage: {size: 10Gi, className: ""}
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []

# Added to every node's container and pod, for example for key stores and passwords.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9404"
