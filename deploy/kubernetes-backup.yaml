# Hourly backups of the cluster in kubernetes.yaml, on a separate volume. Set your image name, then run:
#   kubectl apply --filename deploy/kubernetes-backup.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kvraft-backups
  labels: { app: kvraft-backup }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 50Gi } }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kvraft-backup
  labels: { app: kvraft-backup }
spec:
  replicas: 1
  # Never run two pods that write to the same volume.
  strategy: { type: Recreate }
  selector: { matchLabels: { app: kvraft-backup } }
  template:
    metadata:
      labels: { app: kvraft-backup }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: backup
          image: kvraft
          args: [backup, --servers, 'kvraft:8000', --every, 1h, --keep, '48', --keep-days, '30', /backups]
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: backups, mountPath: /backups }
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: kvraft-backups }
