# The variables and mounts of Bitnami's example for three nodes, whose host names change with their containers.
x-shared: &shared
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_KRAFT_CLUSTER_ID: abcdefghijklmnopqrstuv
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka-0:9093,1@kafka-1:9093,2@kafka-2:9093
  KAFKA_CFG_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_CFG_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 3
  KAFKA_CFG_TRANSACTION_STATE_LOG_MIN_ISR: 2

services:
  kafka-0:
    image: ${KLAMM_IMAGE}
    ports: ["9092"]
    volumes: ["data-0:/bitnami/kafka"]
    environment:
      <<: *shared
      KAFKA_CFG_NODE_ID: 0
  kafka-1:
    image: ${KLAMM_IMAGE}
    ports: ["9092"]
    volumes: ["data-1:/bitnami/kafka"]
    environment:
      <<: *shared
      KAFKA_CFG_NODE_ID: 1
  kafka-2:
    image: ${KLAMM_IMAGE}
    ports: ["9092"]
    volumes: ["data-2:/bitnami/kafka"]
    environment:
      <<: *shared
      KAFKA_CFG_NODE_ID: 2
volumes:
  data-0:
  data-1:
  data-2:
