apiVersion: v2
name: klamm
description: A cluster of klamm, a Kafka-compatible broker
type: application
version: 0.3.0
# Pods read their node ID from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
