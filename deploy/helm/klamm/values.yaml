# docs/operate/kubernetes.md explains these values, and examples/secured.yaml sets up a production cluster.

# No registry has klamm's image. Build it, and push or load it yourself (docs/start/install.md).
# The chart's hooks run in this image, so it must be of the chart's version.
image:
  repository: localhost/klamm
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# combined: the controllers are brokers too. split: they are only controllers.
# This value and clusterId cannot change after the installation.
quorum: combined
# The default is derived from the namespace and the release's name.
clusterId: ""
clusterDomain: cluster.local

# Keys of server.properties for all nodes. A change restarts the nodes one at a time.
# The default replication factors follow from the number of brokers. So does min.insync.replicas,
# but only at the installation; if you set it here, every upgrade makes it the cluster's default.
# The text becomes an annotation of the pods, so keep passwords in Secrets (extraEnv).
config: {}

controllers:
  # 1, 3, 5 or 7.
  replicas: 3
  # Each pod has `volumes` claims of this size. The first also holds the metadata log.
  storage: {size: 10Gi, className: "", volumes: 1}
  # klamm sizes its buffers by the memory limit.
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Nodes that are only brokers. Run klamm broker decommission before you lower their number.
brokers:
  # The default is 0 for a combined quorum, and 3 for a split one.
  replicas: null
  storage: {size: 10Gi, className: "", volumes: 1}
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# How an upgrade or a rollback replaces pods.
rollout:
  # can-stop:      one at a time, and only if klamm cluster can-stop agrees.
  # one-at-a-time: without that check, for a single controller or topics with one replica.
  # all-at-once:   with an outage if the change needs one, as turning TLS on or off does.
  policy: can-stop
  # The pause between one pod's readiness and the next one's stop. It must outlast DNS caches.
  settleSeconds: 30
  # The rollout fails if it has replaced no pod for this long.
  timeoutSeconds: 3600
  # For the hooks' pods, for example to control a service mesh's sidecar. Without a sidecar, the
  # hooks cannot reach nodes whose policy is strict. With one, it must end with the hook.
  podAnnotations: {}
  podLabels: {}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 1Gi}

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. It turns on TLS for all
  # listeners, and the nodes identify themselves to each other with it.
  secretName: ""
  # The subject of that certificate. With authorization, it is a super user.
  subject: CN=klamm
  # Whether clients need a certificate: none, requested or required.
  clientAuth: none
  # A ConfigMap or a Secret with the CAs to trust instead of ca.crt above, as trust-manager writes it.
  # It must include the nodes' CA.
  trustBundle: {configMapName: "", secretName: "", key: ca.crt}

sasl:
  # Clients log in with SCRAM-SHA-512. This needs TLS.
  enabled: false
  # Each entry is {name, secretName, key}. The key of the password defaults to "password".
  # Every upgrade sets these passwords. It deletes no user.
  users: []

authorization:
  # Deny what no ACL allows. This needs TLS.
  enabled: false
  # Principals such as User:admin.
  superUsers: []

# A listener for clients outside Kubernetes, with one Service for each broker and one to bootstrap from.
external:
  enabled: false
  # LoadBalancer, NodePort, or ClusterIP behind your own proxy.
  type: LoadBalancer
  # A broker advertises its entry in addresses (pod name: HOST or HOST:PORT), or else POD.DOMAIN,
  # or else the address of its load balancer or node.
  addresses: {}
  domain: ""
  # A Secret with tls.crt and tls.key for these names. The default is tls.secretName.
  tlsSecretName: ""
  # Without sasl, client certificates or authorization, anyone who can reach the listener has all
  # rights, so that needs this value.
  allowAnonymous: false
  annotations: {}
  sourceRanges: []

rack:
  # Take broker.rack from this label of each pod's node, and spread the pods evenly over its values.
  enabled: false
  label: topology.kubernetes.io/zone
# Whether two pods may share a node while others are full: ScheduleAnyway or DoNotSchedule.
spreadOverNodes: ScheduleAnyway
# Prefer the zone with the fewest pods of the same StatefulSet. This is added to their affinity.
spreadOverZones: true
# With Honor, rack.enabled and spreadOverNodes do not count nodes whose taints a pod does not tolerate.
# That includes cordoned nodes. The default is that of Kubernetes, Ignore.
nodeTaintsPolicy: ""
# For the nodes and the hooks.
priorityClassName: ""

# Lets topics with remote.storage.enable=true move their old segments to a bucket.
tieredStorage:
  # s3://BUCKET/PREFIX. It turns tiered storage on. The bucket must exist.
  url: ""
  # https://HOST:PORT or http://HOST:PORT, for a store other than Amazon S3.
  endpoint: ""
  # The default is the region that the store names.
  region: ""
  # A Secret with the keys, and their names in it. Without it, brokers use their workload identity.
  secretName: ""
  accessKeyIdKey: AWS_ACCESS_KEY_ID
  secretAccessKeyKey: AWS_SECRET_ACCESS_KEY
  # A Secret with the endpoint's ca.crt. The default is to trust the public CAs.
  caSecretName: ""
  # For the brokers' ServiceAccount, for example eks.amazonaws.com/role-arn.
  serviceAccountAnnotations: {}

# A continuous backup of all topics and the metadata, in the bucket of tieredStorage.
backup:
  # The time between two recovery points, for example 60000. 0 turns the backup off.
  intervalMs: 0
  # A regular expression. Topics whose whole names match are restored without their records.
  excludeTopics: ""
  # s3://BUCKET/PREFIX with another cluster's backup, for klamm backup restore. The default is tieredStorage.url.
  sourceUrl: ""

# Rules for topics (docs/operate/policies.md). 0 and "" set nothing. Like those of balancer, these values
# become dynamic configs at the end of each installation or upgrade, and restart no pod.
policy:
  minReplicationFactor: 0
  maxPartitions: 0
  # Ranges or values of topic configs, for example retention.ms=1h..30d,min.insync.replicas=2..
  configLimits: ""
  # Regular expressions for whole names: those that new topics must have, those to which the rules
  # do not apply, and those of the topics that cannot be deleted.
  topicNames: ""
  exemptTopics: ""
  protectedTopics: ""

# Moves replicas automatically (docs/operate/balancer.md). 0 and "" set nothing.
balancer:
  # repair, full, or "off" in quotes, which is the default.
  mode: ""
  # How long a broker must be down before its replicas are replaced. The default is 30 minutes.
  replaceAfterMs: 0
  # The rate at which each broker copies. The default is 50 MB/s.
  maxBytesPerSecond: 0
  # A regular expression. Topics whose whole names match are never moved.
  excludeTopics: ""

# The web console (docs/reference/helm.md#the-console). These values restart no node.
console:
  # With sasl.enabled, each user logs in with their own password. The console listens on localhost,
  # for kubectl port-forward, unless one of the next three values gives it a Service.
  enabled: false
  # A Secret with the console's own tls.crt and tls.key.
  tlsSecretName: ""
  # IP addresses or networks of the proxies that serve HTTPS, such as an ingress controller's pods.
  trustedProxies: []
  # Without sasl, anyone who reaches the Service can read the cluster, so that needs this value.
  allowAnonymous: false
  # Host names in the console's URL, besides those of its Service.
  hosts: []
  # The path under which a proxy serves the console, such as /kafka.
  pathPrefix: ""
  # Let users create topics, send records and reset offsets.
  allowChanges: false
  # Peers as in a NetworkPolicy's "from". If there are any, a policy admits only them.
  allowFrom: []
  # Further flags of klamm console, such as --schema-registry=URL. They are visible in the pod's spec.
  extraArgs: []
  # 50 users of a cluster with 10,000 partitions fit in 256 MiB. The console admits 100 sessions.
  resources:
    requests: {cpu: 50m, memory: 256Mi}
    # Kubernetes refuses a request above the limit, so raise both together.
    limits: {memory: 512Mi}
  nodeSelector: {}
  tolerations: []
  podLabels: {}
  podAnnotations: {}
  serviceAnnotations: {}

# Objects for the Prometheus Operator.
monitoring:
  podMonitor: false
  # The rules cover all clusters that a Prometheus scrapes, so enable them in one release.
  alerts: false
  labels: {}
  # Added to the PodMonitor's endpoint, for example interval or tlsConfig.
  endpoint: {}

# fsGroup is left out on OpenShift, which assigns its own. Elsewhere, null removes a key.
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# Added to the nodes and the hooks, for example for key stores and passwords.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# For the nodes' pods.
podLabels: {}
podAnnotations:
  prometheus.io/scrape: "true"
  prometheus.io/port: "9404"
