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
  # A service mesh secures only the ports that are listed here.
  ports:
    - {name: replication, port: 9091, appProtocol: tcp}
    - {name: broker, port: 9092, appProtocol: tcp}
    - {name: controller, port: 9093, appProtocol: tcp}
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
    - {name: broker, port: 9092, appProtocol: tcp}
