# Three controllers and three brokers in three zones, with TLS, SCRAM, ACLs, access from outside,
# and monitoring. docs/operate/kubernetes.md says how to create the two Secrets.
quorum: split

controllers:
  storage: {size: 20Gi}
brokers:
  replicas: 3
  storage: {size: 500Gi, volumes: 2}
  resources:
    requests: {cpu: "2", memory: 8Gi}
    limits: {memory: 8Gi}

rack: {enabled: true}
spreadOverNodes: DoNotSchedule

tls:
  secretName: klamm-tls
  subject: CN=klamm
sasl:
  enabled: true
  users:
    - {name: admin, secretName: klamm-admin}
authorization:
  enabled: true
  superUsers: ["User:admin"]

external:
  enabled: true
  domain: kafka.example.com

monitoring: {podMonitor: true, alerts: true}

config:
  auto.create.topics.enable: false
  replica.selector.class: org.apache.kafka.common.replica.RackAwareReplicaSelector
