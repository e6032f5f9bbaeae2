# The variables of Apache Kafka's example for three combined nodes. Unlike that, it leaves the internal
# topics at Kafka's three replicas, and has volumes.
x-shared: &shared
  CLUSTER_ID: dmVuZG9ycy1maWxlcy0wMQ
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENERS: PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  KAFKA_LOG_DIRS: /tmp/kraft-combined-logs

services:
  kafka-1:
    image: ${KLAMM_IMAGE}
    hostname: kafka-1
    ports: ["29092:9092"]
    volumes: ["data-1:/tmp/kraft-combined-logs"]
    environment:
      <<: *shared
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:29092
  kafka-2:
    image: ${KLAMM_IMAGE}
    hostname: kafka-2
    ports: ["39092:9092"]
    volumes: ["data-2:/tmp/kraft-combined-logs"]
    environment:
      <<: *shared
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:19092,PLAINTEXT_HOST://localhost:39092
  kafka-3:
    image: ${KLAMM_IMAGE}
    hostname: kafka-3
    ports: ["49092:9092"]
    volumes: ["data-3:/tmp/kraft-combined-logs"]
    environment:
      <<: *shared
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-3:19092,PLAINTEXT_HOST://localhost:49092
volumes:
  data-1:
  data-2:
  data-3:
