apiVersion: v1
kind: Service
metadata:
  name: {{ include "klamm.name" . }}-nodes
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # No node is ready without a quorum, so the nodes must find each other before they are.
  publishNotReadyAddresses: true
  selector:
    {{- include "klamm.labels" . | nindent 4 }}
  ports:
    - {name: broker, port: 9092}
    - {name: controller, port: 9093}
    - {name: metrics, port: 9404}
---
# Clients bootstrap through this Service, and then connect to the pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "klamm.name" . }}
  labels:
    {{- include "klamm.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "klamm.labels" . | nindent 4 }}
    klamm/broker: "true"
  ports:
    - {name: broker, port: 9092}
