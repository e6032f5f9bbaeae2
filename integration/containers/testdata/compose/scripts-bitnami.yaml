# A command that changes the variables before it calls Bitnami's entry point.
services:
  kafka:
    image: ${KLAMM_IMAGE}
    ports: ["9092:9092"]
    environment:
      KAFKA_CFG_NODE_ID: 5
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
    command:
      - /bin/sh
      - -c
      - |
        export KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
        scripts=/opt/bitnami/scripts/kafka
        exec $$scripts/entrypoint.sh $$scripts/run.sh
    healthcheck:
      test: [CMD, kafka-topics.sh, --bootstrap-server=localhost:9092, --list]
      retries: 100
