apiVersion: batch/v1
kind: CronJob
metadata:
  name: filestore-backup
spec:
  schedule: "0 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Each retry resumes the backup. Together they outlast the lock of a pod that was killed.
      backoffLimit: 6
      template:
        metadata:
          labels:
            app.kubernetes.io/name: filestore-backup
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: filestore
              imagePullPolicy: IfNotPresent
              command:
                - /bin/sh
                - -ec
                # With exec, the backup receives the pod's SIGTERM and releases its lock. Pruning fails before the first
                # backup, and must never prevent one.
                - |
                  fscluster backup prune "$BACKUP_DESTINATION" --keep "${BACKUP_KEEP:-30d}" || true
                  exec fscluster backup create "$BACKUP_DESTINATION" --incremental --full-every "${BACKUP_FULL_EVERY:-7d}" \
                    --verify-every "${BACKUP_VERIFY_EVERY:-1d}" --certificate /etc/filestore/admin.pem --key /etc/filestore/admin.key
              env:
                - {name: FS_ENDPOINTS, value: "https://filestore:7101"}
                - {name: FS_CA, value: /etc/filestore/nodes.pem}
                - {name: FS_BACKUP_KEY_FILE, value: /etc/filestore/backup.key}
              # BACKUP_DESTINATION and the AWS_* variables.
              envFrom:
                - secretRef: {name: filestore-backup}
              volumeMounts:
                - {name: credentials, mountPath: /etc/filestore, readOnly: true}
              resources:
                requests: {cpu: 100m, memory: 256Mi}
                limits: {memory: 512Mi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
              terminationMessagePolicy: FallbackToLogsOnError
          volumes:
            - name: credentials
              projected:
                defaultMode: 0440
                sources:
                  - secret:
                      name: filestore
                      items:
                        - {key: nodes.pem, path: nodes.pem}
                        - {key: admin.pem, path: admin.pem}
                        - {key: admin.key, path: admin.key}
                  - secret:
                      name: filestore-backup-key
                      items:
                        - {key: backup.key, path: backup.key}
