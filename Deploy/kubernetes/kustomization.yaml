# A FileStore cluster in one namespace. Docs/Operating/Kubernetes.md describes how to install and change it.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - rbac.yaml
  - state.yaml
  - services.yaml
  - disruption-budget.yaml
  - statefulset.yaml
labels:
  - pairs:
      app.kubernetes.io/name: filestore
    includeSelectors: true
configMapGenerator:
  # The environment of all containers. A change restarts the pods one at a time.
  - name: filestore-settings
    literals:
      - FILESTORED_LOG_FORMAT=json
      - FS_CERTIFICATE_LIFETIME=90d
