# Three nodes that are both brokers and controllers. Load the image first (docs/start/install.md#compose).
# The host connects to localhost:19092, and other containers to klamm-1:9092.
name: klamm

x-node: &node
  image: ${KLAMM_IMAGE:-localhost/klamm:latest}
  restart: unless-stopped
  stop_grace_period: 2m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  CLUSTER_ID: ${CLUSTER_ID:-a2xhbW0tY29tcG9zZS0wMQ}
  KAFKA_PROCESS_ROLES: broker,controller
  # These found the quorum at their first start. Later, one with an empty volume only joins it.
  KAFKA_KLAMM_QUORUM_CONTROLLERS: 1@klamm-1:9093,2@klamm-2:9093,3@klamm-3:9093
  KAFKA_KLAMM_QUORUM_FOUNDED_FILE: /var/lib/kafka/shared/founded
  KAFKA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS: 2147483647
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  klamm-1:
    <<: *node
    ports: ["127.0.0.1:19092:9094"]
    volumes: ["klamm-1:/var/lib/kafka/data", "shared:/var/lib/kafka/shared"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://klamm-1:9092,CONTROLLER://klamm-1:9093,HOST://localhost:19092
  klamm-2:
    <<: *node
    ports: ["127.0.0.1:29092:9094"]
    volumes: ["klamm-2:/var/lib/kafka/data", "shared:/var/lib/kafka/shared"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://klamm-2:9092,CONTROLLER://klamm-2:9093,HOST://localhost:29092
  klamm-3:
    <<: *node
    ports: ["127.0.0.1:39092:9094"]
    volumes: ["klamm-3:/var/lib/kafka/data", "shared:/var/lib/kafka/shared"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://klamm-3:9092,CONTROLLER://klamm-3:9093,HOST://localhost:39092
  # COMPOSE_PROFILES=console adds the web console at http://localhost:8080. Like these brokers, it has
  # no login, so publish its port only on 127.0.0.1. For a login, replace command (docs/operate/console.md).
  console:
    <<: *node
    profiles: [console]
    ports: ["127.0.0.1:8080:8080"]
    # The image's health check asks port 9404.
    entrypoint: [klamm, console, "--listen=:8080", "--health-listen=:9404", --wait, --cluster-name=klamm]
    command: [--allow-remote]
    environment:
      KLAMM_BOOTSTRAP_SERVER: klamm-1:9092,klamm-2:9092,klamm-3:9092

volumes:
  klamm-1:
  klamm-2:
  klamm-3:
  shared:
