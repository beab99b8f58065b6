# Three members without TLS or users, which clients reach at http://gatehouse.NAMESPACE:2379. Replace REGISTRY with the
# registry that has your image. See docs/running.md.
apiVersion: v1
kind: Service
metadata: {name: gatehouse-peers}
spec:
  clusterIP: None
  # Members become ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {app: gatehouse}
  ports: [{name: peer, port: 2380}]
---
apiVersion: v1
kind: Service
metadata: {name: gatehouse}
spec:
  selector: {app: gatehouse}
  ports: [{name: client, port: 2379}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: gatehouse}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: gatehouse}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: gatehouse}
spec:
  serviceName: gatehouse-peers
  replicas: 3
  # The first member cannot become ready alone.
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: gatehouse}}
  template:
    metadata: {labels: {app: gatehouse}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 2379, fsGroup: 2379}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: gatehouse}}}
      containers:
        - name: gatehouse
          image: REGISTRY/gatehouse:0.10.0
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          args:
            - --name=$(POD)
            - --data-dir=/data/member.gatehouse
            - --listen-client-urls=http://0.0.0.0:2379
            - --advertise-client-urls=http://$(POD).gatehouse-peers.$(NAMESPACE):2379
            - --listen-peer-urls=http://0.0.0.0:2380
            - --initial-advertise-peer-urls=http://$(POD).gatehouse-peers:2380
            - "--initial-cluster=gatehouse-0=http://gatehouse-0.gatehouse-peers:2380,\
              gatehouse-1=http://gatehouse-1.gatehouse-peers:2380,\
              gatehouse-2=http://gatehouse-2.gatehouse-peers:2380"
            - --initial-cluster-state=new
            - --auto-compaction-retention=1h
          # A member reads its whole store before it answers.
          startupProbe: {httpGet: {path: /livez, port: 2379}, failureThreshold: 60}
          livenessProbe: {httpGet: {path: /livez, port: 2379}, timeoutSeconds: 10}
          readinessProbe: {httpGet: {path: /readyz, port: 2379}, timeoutSeconds: 10}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
