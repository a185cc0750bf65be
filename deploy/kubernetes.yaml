# Generated from helm/kvraft by npm run manifests.
#
# Three servers on three nodes. Set your image name, then run:
#   kubectl create secret generic kvraft --from-literal=cluster-secret="$(openssl rand -base64 32)" \
#     --from-literal=admin="$(openssl rand -hex 16)" --from-literal=default="$(openssl rand -hex 16)"
#   kubectl apply --filename deploy/kubernetes.yaml
# Applications log in as the user default, whose password is under that name in the Secret.

# Only servers may connect to the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
spec:
  podSelector: { matchLabels: { app: 'kvraft' } }
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: client
        - port: http
    - ports:
        - port: log
      from:
        - podSelector: { matchLabels: { app: 'kvraft' } }

---
# Evictions must leave the cluster with a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
spec:
  maxUnavailable: 1
  # Otherwise, pods that are not ready block the drain of their node while the budget is exceeded.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: { matchLabels: { app: 'kvraft' } }

---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
---
# The leader applies changes to this file and to the passwords without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kvraft-users
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
data:
  users.json: |
    {
      "required": true,
      "roles": [
        {
          "name": "all-keys",
          "read": [
            ""
          ],
          "write": [
            ""
          ]
        }
      ],
      "users": [
        {
          "name": "admin",
          "passwordFile": "/etc/kvraft-passwords/admin",
          "roles": [
            "admin"
          ]
        },
        {
          "name": "default",
          "passwordFile": "/etc/kvraft-passwords/default",
          "roles": [
            "all-keys"
          ]
        }
      ]
    }

---
# The servers read the number of replicas to add and remove members. Before they bootstrap a cluster, they
# check that no former pod has left a volume.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: ['kvraft']
    verbs: [get]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    resourceNames:
      - data-kvraft-0
      - data-kvraft-1
      - data-kvraft-2
      - data-kvraft-3
      - data-kvraft-4
      - data-kvraft-5
      - data-kvraft-6
      - data-kvraft-7
      - data-kvraft-8
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: 'kvraft' }
subjects:
  - { kind: ServiceAccount, name: 'kvraft' }

---
# Gives each server a DNS name, which must also resolve while its pod is starting or leaving.
apiVersion: v1
kind: Service
metadata:
  name: kvraft-servers
  labels:
    app: kvraft
    app.kubernetes.io/component: servers
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: 'kvraft' }
  ports:
    - { name: client, port: 8000 }
    - { name: http, port: 8100 }
    - { name: log, port: 9000 }
---
# The service for clients. It routes to any ready server.
apiVersion: v1
kind: Service
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
spec:
  type: ClusterIP
  selector: { app: 'kvraft' }
  ports:
    - { name: client, port: 8000, targetPort: client }
    - { name: http, port: 8100, targetPort: http }

---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: 'kvraft'
  labels:
    app: kvraft
    app.kubernetes.io/instance: kvraft
    app.kubernetes.io/name: kvraft
  annotations:
    kvraft/chart: kvraft
spec:
  serviceName: kvraft-servers
  replicas: 3
  # Start all pods at once: no server becomes ready until the others are running.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # With an explicit partition, a pod that is deleted during an update returns with the new version.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  selector: { matchLabels: { app: 'kvraft' } }
  template:
    metadata:
      labels:
        app: kvraft
        app.kubernetes.io/instance: kvraft
        app.kubernetes.io/name: kvraft
      annotations:
        # The configuration. Unlike a ConfigMap, an annotation changes only when its pod is replaced, so the
        # probes of running pods keep working during a rolling update.
        kvraft/template: |
          {
            "clusterSecretFile": "/etc/kvraft/cluster-secret",
            "founding": "all",
            "servers": [
              {
                "ClientPort": 8000,
                "HttpPort": 8100,
                "Id": 0,
                "LogPort": 9000
              }
            ]
          }
    spec:
      serviceAccountName: 'kvraft'
      # A pod usually stops within seconds. It keeps running while the quorum depends on it, and after a scale-down
      # until it has left the cluster.
      terminationGracePeriodSeconds: 1800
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
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - labelSelector:
                matchLabels:
                  app: kvraft
              topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - labelSelector:
            matchLabels:
              app: kvraft
          maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: kvraft
          image: 'kvraft:0.7.0'
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
          args:
            - pod
            - $(POD_NAME).kvraft-servers.$(POD_NAMESPACE).svc
            - --template=/etc/kvraft/template.json
            - --service-account=/etc/kvraft/kubernetes
            - --users=/etc/kvraft/users.json
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: KVRAFT_PATH, value: /var/lib/kvraft }
            # The server writes this file. The probes and commands that run in the pod read it.
            - { name: KVRAFT_CONFIG, value: /var/lib/kvraft/config.json }
            - { name: KVRAFT_LOG_LEVEL, value: info }
            - name: KVRAFT_HTTP_HOSTS
              value: 'kvraft.$(POD_NAMESPACE),kvraft.$(POD_NAMESPACE).svc'
          ports:
            - { name: client, containerPort: 8000 }
            - { name: http, containerPort: 8100 }
            - { name: log, containerPort: 9000 }
          # `kvraft probe` reads the configuration, so these probes also work with TLS. With --local, an
          # outage of the cluster's DNS does not fail them.
          readinessProbe:
            exec: { command: [kvraft, probe, --local] }
            periodSeconds: 10
            timeoutSeconds: 5
          # A server exits on fatal errors. This probe is lenient: it should catch a hung server, not a busy one.
          livenessProbe:
            exec: { command: [kvraft, probe, --local, --live] }
            initialDelaySeconds: 60
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 5
            terminationGracePeriodSeconds: 30
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 2Gi
          volumeMounts:
            - { name: config, mountPath: /etc/kvraft, readOnly: true }
            - { name: passwords, mountPath: /etc/kvraft-passwords, readOnly: true }
            - { name: data, mountPath: /var/lib/kvraft }
      volumes:
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              - downwardAPI:
                  items:
                    - path: template.json
                      fieldRef: { fieldPath: "metadata.annotations['kvraft/template']" }
              - secret:
                  name: 'kvraft'
                  items: [{ key: cluster-secret, path: cluster-secret }]
              - serviceAccountToken: { path: kubernetes/token }
              - configMap:
                  name: kube-root-ca.crt
                  items: [{ key: ca.crt, path: kubernetes/ca.crt }]
              - configMap: { name: kvraft-users }
        - name: passwords
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: { name: 'kvraft' }
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
