# Hourly backups to S3. Docs/Operating/Backup.md describes the Secret that they need.
# It is separate from the cluster's base, whose labels would make the Services select the backup pods.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - cronjob.yaml
