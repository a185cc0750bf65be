# Three servers on three nodes. Set your image name, then run:
#   kubectl create secret generic kvraft --from-literal=cluster-secret="$(openssl rand -base64 32)"
#   kubectl apply --filename deploy/kubernetes.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvraft
  labels: { app: kvraft }
data:
  config.json: |
    {
      "founding": "all",
      "clusterSecretFile": "cluster-secret",
      "servers": [
        { "Id": 0, "Hostname": "kvraft-0.kvraft-servers", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100 },
        { "Id": 1, "Hostname": "kvraft-1.kvraft-servers", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100 },
        { "Id": 2, "Hostname": "kvraft-2.kvraft-servers", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100 }
      ]
    }
---
# Gives each server a DNS name. The servers must resolve these names before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: kvraft-servers
  labels: { app: kvraft }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: kvraft }
  ports:
    - { name: client, port: 8000 }
    - { name: http, port: 8100 }
    - { name: log, port: 9000 }
---
# The service for clients. It routes to any ready server.
apiVersion: v1
kind: Service
metadata:
  name: kvraft
  labels: { app: kvraft }
spec:
  selector: { app: kvraft }
  ports:
    - { name: client, port: 8000, targetPort: client }
    - { name: http, port: 8100, targetPort: http }
---
# Only servers may connect to a LogPort.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kvraft
  labels: { app: kvraft }
spec:
  podSelector: { matchLabels: { app: kvraft } }
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: client }, { port: http }]
    - ports: [{ port: log }]
      from: [{ podSelector: { matchLabels: { app: kvraft } } }]
---
# Drain only one server's node at a time, so that the cluster keeps its quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvraft
  labels: { app: kvraft }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: kvraft } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kvraft
  labels: { app: kvraft }
spec:
  serviceName: kvraft-servers
  replicas: 3
  # Start all pods at once: no server becomes ready until the others are running.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy: { type: RollingUpdate }
  selector: { matchLabels: { app: kvraft } }
  template:
    metadata:
      labels: { app: kvraft }
    spec:
      automountServiceAccountToken: false
      # The service link variables would start with KVRAFT_ and could be mistaken for kvraft settings.
      enableServiceLinks: false
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { app: kvraft } }
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: kvraft
          image: kvraft
          args: [server]
          ports:
            - { name: client, containerPort: 8000 }
            - { name: http, containerPort: 8100 }
            - { name: log, containerPort: 9000 }
          # `kvraft probe` reads the configuration, so these probes also work with TLS.
          readinessProbe:
            exec: { command: [kvraft, probe] }
            periodSeconds: 10
            timeoutSeconds: 5
          # A server exits on fatal errors. This probe is lenient: it should catch a hung server, not a busy one.
          livenessProbe:
            exec: { command: [kvraft, probe, --live] }
            initialDelaySeconds: 60
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 5
          resources:
            requests: { cpu: 500m, memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/kvraft, readOnly: true }
            - { name: data, mountPath: /var/lib/kvraft }
      volumes:
        # The configuration, and the secret with which the servers authenticate one another.
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: { name: kvraft }
              - secret: { name: kvraft }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
