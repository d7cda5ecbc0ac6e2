# A table has three replicas by default, however many pods there are, so only one pod may be evicted at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: filestore
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: filestore
