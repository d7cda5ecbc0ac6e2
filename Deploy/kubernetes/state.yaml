# The pods write this ConfigMap. It records which volumes formed the cluster, and which revision of the Secret each pod
# uses. It has no `data` here, so applying the manifests again leaves the entries unchanged.
apiVersion: v1
kind: ConfigMap
metadata:
  name: filestore-state
