# Three controllers and three brokers. Load the image first (docs/start/install.md#compose).
# The host connects to localhost:19092, and other containers to broker-1:9092.
name: klamm-split

x-node: &node
  image: ${KLAMM_IMAGE:-localhost/klamm:latest}
  restart: unless-stopped
  stop_grace_period: 2m
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-environment: &environment
  CLUSTER_ID: ${CLUSTER_ID:-a2xhbW0tY29tcG9zZS0wMg}
  # These found the quorum at their first start. Later, one with an empty volume only joins it.
  KAFKA_KLAMM_QUORUM_CONTROLLERS: 101@controller-1:9093,102@controller-2:9093,103@controller-3:9093
  KAFKA_KLAMM_QUORUM_FOUNDED_FILE: /var/lib/kafka/shared/founded
  KAFKA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS: 2147483647
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

x-controller-environment: &controller-environment
  <<: *environment
  KAFKA_PROCESS_ROLES: controller
  KAFKA_LISTENERS: CONTROLLER://:9093

x-broker-environment: &broker-environment
  <<: *environment
  KAFKA_PROCESS_ROLES: broker
  KAFKA_LISTENERS: PLAINTEXT://:9092,HOST://:9094

# Brokers stop before the controllers, which their controlled shutdown needs.
x-broker: &broker
  <<: *node
  depends_on: [controller-1, controller-2, controller-3]

services:
  controller-1:
    <<: *node
    volumes: ["controller-1:/var/lib/kafka/data", "shared:/var/lib/kafka/shared"]
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: 101
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller-1:9093
  controller-2:
    <<: *node
    volumes: ["controller-2:/var/lib/kafka/data", "shared:/var/lib/kafka/shared"]
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: 102
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller-2:9093
  controller-3:
    <<: *node
    volumes: ["controller-3:/var/lib/kafka/data", "shared:/var/lib/kafka/shared"]
    environment:
      <<: *controller-environment
      KAFKA_NODE_ID: 103
      KAFKA_ADVERTISED_LISTENERS: CONTROLLER://controller-3:9093
  broker-1:
    <<: *broker
    ports: ["127.0.0.1:19092:9094"]
    volumes: ["broker-1:/var/lib/kafka/data"]
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-1:9092,HOST://localhost:19092
  broker-2:
    <<: *broker
    ports: ["127.0.0.1:29092:9094"]
    volumes: ["broker-2:/var/lib/kafka/data"]
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-2:9092,HOST://localhost:29092
  broker-3:
    <<: *broker
    ports: ["127.0.0.1:39092:9094"]
    volumes: ["broker-3:/var/lib/kafka/data"]
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-3:9092,HOST://localhost:39092
  # COMPOSE_PROFILES=console adds the web console at http://localhost:8080. Like these brokers, it has
  # no login, so publish its port only on 127.0.0.1. For a login, replace command (docs/operate/console.md).
  console:
    <<: *node
    profiles: [console]
    ports: ["127.0.0.1:8080:8080"]
    # The image's health check asks port 9404.
    entrypoint: [klamm, console, "--listen=:8080", "--health-listen=:9404", --wait, --cluster-name=klamm-split]
    command: [--allow-remote]
    environment:
      KLAMM_BOOTSTRAP_SERVER: broker-1:9092,broker-2:9092,broker-3:9092

volumes:
  controller-1:
  controller-2:
  controller-3:
  broker-1:
  broker-2:
  broker-3:
  shared:
