apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: filestore
spec:
  replicas: 3
  serviceName: filestore-peers
  # A pod is ready only with a quorum, so pods cannot wait for each other. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels:
      app.kubernetes.io/name: filestore
  template:
    metadata:
      annotations:
        kubectl.kubernetes.io/default-container: filestore
    spec:
      serviceAccountName: filestore
      enableServiceLinks: false
      # The time that a pod has to move its replicas when it is scaled away. Any other stop takes seconds.
      terminationGracePeriodSeconds: 3600
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: filestore
      topologySpreadConstraints:
        # DoNotSchedule would reject every Kubernetes node that has no zone label.
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: filestore
      initContainers:
        # Formats an empty volume, and writes the node's certificate and configuration.
        - name: prepare
          image: filestore
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/fscluster, kubernetes, prepare]
          envFrom:
            - configMapRef: {name: filestore-settings}
          env: &pod-environment
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            # For `kubectl exec -c agent -- fscluster …`.
            - name: FS_DIRECTORY
              value: /run/filestore/admin
          volumeMounts: &privileged-mounts
            - {name: data, mountPath: /var/lib/filestore}
            - {name: runtime, mountPath: /run/filestore}
            - {name: secret, mountPath: /etc/filestore/secret, readOnly: true}
          resources: &small
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          terminationMessagePolicy: FallbackToLogsOnError
        # A sidecar that adds and removes nodes and renews the certificate. It stops after the main container.
        - name: agent
          restartPolicy: Always
          image: filestore
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/fscluster, kubernetes, agent]
          envFrom:
            - configMapRef: {name: filestore-settings}
          env: *pod-environment
          volumeMounts: *privileged-mounts
          # Holds up rolling updates and evictions until the node is a voter and has caught up.
          readinessProbe:
            exec:
              command: [/bin/sh, -c, test -e /run/filestore/joined]
            periodSeconds: 5
            timeoutSeconds: 5
          resources: *small
          securityContext: *restricted
          terminationMessagePolicy: FallbackToLogsOnError
      containers:
        - name: filestore
          image: filestore
          imagePullPolicy: IfNotPresent
          command: [/usr/bin/filestored, --config, /run/filestore/config.yaml]
          envFrom:
            - configMapRef: {name: filestore-settings}
          env: *pod-environment
          ports:
            - {name: https, containerPort: 7101}
          volumeMounts:
            - {name: data, mountPath: /var/lib/filestore}
            - {name: runtime, mountPath: /run/filestore, readOnly: true}
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/fscluster, kubernetes, pre-stop]
          # The node listens only after it has read its log. This allows 30 minutes for that.
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 40
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /readyz}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # The node derives its memory budget from the limit. A CPU limit would stall heartbeats.
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext: *restricted
          terminationMessagePolicy: FallbackToLogsOnError
      volumes:
        - name: runtime
          emptyDir: {medium: Memory, sizeLimit: 4Mi}
        # Created by apply-secret.
        - name: secret
          secret:
            secretName: filestore
            defaultMode: 0440
            items:
              - {key: cluster.yaml, path: cluster.yaml}
              - {key: nodes.pem, path: ca/nodes.pem}
              - {key: nodes.key, path: ca/nodes.key}
              - {key: clients.pem, path: ca/clients.pem}
              - {key: clients.key, path: ca/clients.key}
              - {key: secret-keys, path: ca/secret-keys}
              - {key: admin.pem, path: client/admin.pem}
              - {key: admin.key, path: client/admin.key}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
