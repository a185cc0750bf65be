# Generated from helm/kvraft by npm run manifests.
#
# Continuous backup of the cluster in kubernetes.yaml, instead of kubernetes-backup.yaml. Set your image name, then run:
#   kubectl apply --filename deploy/kubernetes-continuous-backup.yaml

apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kvraft-backups
  # The resource policy keeps the backups when the chart is uninstalled.
  labels:
    app: kvraft-backup
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft-backup
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 50Gi } }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kvraft-backup
  labels:
    app: kvraft-backup
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft-backup
spec:
  replicas: 1
  # Only one node can mount the volume.
  strategy: { type: Recreate }
  selector: { matchLabels: { app: kvraft-backup } }
  template:
    metadata:
      labels:
        app: kvraft-backup
        app.kubernetes.io/instance: kvraft
        app.kubernetes.io/name: kvraft-backup
    spec:
      automountServiceAccountToken: false
      # The service link variables would start with KVRAFT_ and could be mistaken for kvraft settings.
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: backup
          image: 'kvraft:0.7.0'
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          args:
            - backup
            - --every=24h
            - --keep-days=7
            - --continuous
            - '/backups'
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: KVRAFT_SERVERS, value: 'kvraft.$(POD_NAMESPACE).svc:8000' }
            - { name: KVRAFT_USER, value: 'admin' }
            - name: KVRAFT_PASSWORD
              valueFrom: { secretKeyRef: { name: 'kvraft', key: 'admin' } }
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: backups, mountPath: /backups }
      volumes:
        # For the temporary files of a restore that runs in this pod.
        - { name: tmp, emptyDir: {} }
        - name: backups
          persistentVolumeClaim: { claimName: kvraft-backups }
