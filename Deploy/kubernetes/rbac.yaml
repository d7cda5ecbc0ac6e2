apiVersion: v1
kind: ServiceAccount
metadata:
  name: filestore
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: filestore
rules:
  # To tell scaling down from a restart.
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [filestore]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [filestore-state]
    verbs: [get, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: filestore
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: filestore
subjects:
  - kind: ServiceAccount
    name: filestore
