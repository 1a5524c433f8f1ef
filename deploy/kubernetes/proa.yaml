# A three-node proa cluster with TLS and users. ../container/image.sh makes the image.
# No image is published, so set the image to the one in your registry, and create the pre-shared join token first:
#
#     kubectl create secret generic proa-join --from-literal=token="$(openssl rand -hex 32)"

# Gives each pod a stable name. Pods have to reach each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: proa-peers
  labels: { app.kubernetes.io/name: proa }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: proa }
  ports:
    - { name: peer, port: 4001 }
    - { name: https, port: 5001 }
---
# The address for clients. It routes to ready pods only.
apiVersion: v1
kind: Service
metadata:
  name: proa
  labels: { app.kubernetes.io/name: proa }
spec:
  selector: { app.kubernetes.io/name: proa }
  ports:
    - { name: https, port: 5001 }
    - { name: etcd, port: 2379 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: proa
  labels: { app.kubernetes.io/name: proa }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: proa }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: proa
  labels: { app.kubernetes.io/name: proa }
spec:
  serviceName: proa-peers
  replicas: 3
  # No pod becomes ready without a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: proa }
  template:
    metadata:
      labels: { app.kubernetes.io/name: proa }
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app.kubernetes.io/name: proa }
      containers:
        - name: proa
          image: localhost/proa:0.7.0
          args:
            - node
            - start
            - --init
            - --advertise=$(POD).$(PEERS)
            # List every pod. The first creates the cluster only if all others confirm that they have no data.
            - --join=proa-0.$(PEERS),proa-1.$(PEERS),proa-2.$(PEERS)
            - --token-file=/run/secrets/proa/token
            - --tls-san=proa,proa.$(NAMESPACE),proa.$(NAMESPACE).svc,proa.$(NAMESPACE).svc.cluster.local
            - --etcd-port=2379
            - --data=/data
          env:
            - name: POD
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: PEERS
              value: proa-peers.$(NAMESPACE).svc.cluster.local
          ports:
            - { name: peer, containerPort: 4001 }
            - { name: https, containerPort: 5001 }
            - { name: etcd, containerPort: 2379 }
          # Allows ten minutes to load the data.
          startupProbe:
            httpGet: { scheme: HTTPS, port: 5001, path: /livez }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { scheme: HTTPS, port: 5001, path: /livez }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { scheme: HTTPS, port: 5001, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: 250m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: join-token, mountPath: /run/secrets/proa, readOnly: true }
      volumes:
        - name: tmp
          emptyDir: {}
        - name: join-token
          secret: { secretName: proa-join }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
