# For clients. It routes only to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: filestore
spec:
  ports:
    - name: https
      port: 7101
      targetPort: https
      appProtocol: https
---
# Gives each pod a stable name. A pod needs its peers to become ready, so the names must resolve before that.
apiVersion: v1
kind: Service
metadata:
  name: filestore-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: https
      port: 7101
      targetPort: https
      appProtocol: https
