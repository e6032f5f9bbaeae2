# The variables of Confluent's example for a controller and three brokers, which share the host's network.
x-shared: &shared
  CLUSTER_ID: dmVuZG9ycy1maWxlcy0wMQ
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT

services:
  controller-1:
    image: ${KLAMM_IMAGE}
    network_mode: host
    environment:
      <<: *shared
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller
      KAFKA_LISTENERS: CONTROLLER://localhost:9093
  kafka-1:
    image: ${KLAMM_IMAGE}
    network_mode: host
    depends_on: [controller-1]
    environment:
      <<: *shared
      KAFKA_NODE_ID: 2
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: PLAINTEXT://localhost:19092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:19092
      KAFKA_CONFLUENT_METADATA_SERVER_LISTENERS: http://localhost:18090
  kafka-2:
    image: ${KLAMM_IMAGE}
    network_mode: host
    depends_on: [controller-1]
    environment:
      <<: *shared
      KAFKA_NODE_ID: 3
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: PLAINTEXT://localhost:29092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:29092
      KAFKA_CONFLUENT_METADATA_SERVER_LISTENERS: http://localhost:28090
  kafka-3:
    image: ${KLAMM_IMAGE}
    network_mode: host
    depends_on: [controller-1]
    environment:
      <<: *shared
      KAFKA_NODE_ID: 4
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: PLAINTEXT://localhost:39092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:39092
      KAFKA_CONFLUENT_METADATA_SERVER_LISTENERS: http://localhost:38090
