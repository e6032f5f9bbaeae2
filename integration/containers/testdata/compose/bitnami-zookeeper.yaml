# The variables and the mount of Bitnami's example from before KRaft, without ZooKeeper's service.
services:
  kafka:
    image: ${KLAMM_IMAGE}
    ports: ["9092:9092"]
    volumes: ["data:/bitnami"]
    environment:
      KAFKA_CFG_ZOOKEEPER_CONNECT: zookeeper:2181
      ALLOW_PLAINTEXT_LISTENER: "yes"
volumes:
  data:
