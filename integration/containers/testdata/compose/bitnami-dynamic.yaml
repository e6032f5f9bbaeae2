# Three nodes with the variables that Bitnami's image for Kafka 4.0 reads for a dynamic quorum.
x-shared: &shared
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_CLUSTER_ID: dmVuZG9ycy1maWxlcy0wMQ
  KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: kafka-0:9093,kafka-1:9093,kafka-2:9093
  KAFKA_INITIAL_CONTROLLERS: 0@kafka-0:9093:ZGlyZWN0b3J5LWlkLTAwMA,1@kafka-1:9093:ZGlyZWN0b3J5LWlkLTAwNA,2@kafka-2:9093:ZGlyZWN0b3J5LWlkLTAwOA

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
