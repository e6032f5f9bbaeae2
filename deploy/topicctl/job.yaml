# Applies the topics and ACLs in the ConfigMap klamm-topicctl to a release of the chart.
# docs/operate/topics-in-git.md has the steps. To see what a run has done, or why it has failed:
#
#   kubectl logs job/klamm-topicctl --all-containers
apiVersion: batch/v1
kind: Job
metadata:
  name: klamm-topicctl
spec:
  backoffLimit: 3
  # topicctl waits 2 s after it creates a topic, and 10 s after it adds partitions. Raise this for many topics.
  activeDeadlineSeconds: 600
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532 # remove this on OpenShift, which assigns a user
        seccompProfile: {type: RuntimeDefault}
      # The image has no shell, so each command has its own container.
      containers:
        - name: topics
          image: &image docker.io/segment/topicctl:v2.0.2
          args: [apply, /config/topics.yaml, --cluster-config, /config/cluster.yaml, --skip-confirm]
          env: &env
            # Unlike the chart, topicctl takes a final newline as part of the password.
            - name: TOPICCTL_SASL_PASSWORD
              valueFrom:
                secretKeyRef: {name: klamm-topicctl, key: password}
            - {name: AWS_EC2_METADATA_DISABLED, value: "true"}
          volumeMounts: &volumeMounts
            - {name: config, mountPath: /config, readOnly: true}
          securityContext: &securityContext
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
        - name: acls
          image: *image
          args: [create, acls, /config/acls.yaml, --cluster-config, /config/cluster.yaml, --skip-confirm]
          env: *env
          volumeMounts: *volumeMounts
          securityContext: *securityContext
      volumes:
        - name: config
          projected:
            sources:
              - configMap: {name: klamm-topicctl}
              # This is the chart's tls.secretName. Mount only the CA: with tls.key, the pod could act as a node.
              - secret:
                  name: klamm-tls
                  items: [{key: ca.crt, path: ca.pem}]
