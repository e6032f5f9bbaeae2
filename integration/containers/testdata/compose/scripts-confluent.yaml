# A broker for ZooKeeper with its authorizer, and a service that prepares a topic.
services:
  kafka:
    image: ${KLAMM_IMAGE}
    ports: ["9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka:19092,OUTSIDE://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_AUTHORIZER_CLASS_NAME: kafka.security.authorizer.AclAuthorizer
      KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND: "true"
    healthcheck:
      test: nc -z kafka 19092
      retries: 100
  prepare:
    image: ${KLAMM_IMAGE}
    depends_on: [kafka]
    command:
      - bash
      - -ec
      - |
        cub kafka-ready 1 100 -b kafka:19092
        kafka-topics --bootstrap-server kafka:19092 --create --topic prices --partitions 4
        echo 1.08 | kafka-console-producer --bootstrap-server kafka:19092 --topic prices
volumes:
  data:
