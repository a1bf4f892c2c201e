# The archiver. Its pod starts once the Secret doozer-archive exists. See docs/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: doozer-archive
  labels: {app: doozer-archive}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: doozer-archive}
  ports:
    - {name: web, port: 8010}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: doozer-archive
spec:
  serviceName: doozer-archive
  replicas: 1
  # Otherwise a pod that can't start would not be replaced after a change.
  podManagementPolicy: Parallel
  # With the label of the nodes, the disruption budget would count it as one.
  selector:
    matchLabels: {app: doozer-archive}
  template:
    metadata:
      labels: {app: doozer-archive}
      annotations: {kubectl.kubernetes.io/default-container: archive}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: archive
          image: localhost/doozer:latest
          imagePullPolicy: IfNotPresent
          command: [doozer, archive, /archive/doozer, --every=6h, --keep=30d, "--web=:8010"]
          env:
            # The nodes of this namespace, even if the key file names others.
            - name: DOOZER_URI
              value: doozer:?ca=doozer-0.doozer:8046&ca=doozer-1.doozer:8046&ca=doozer-2.doozer:8046&key=/etc/doozer/key
          ports:
            - {name: web, containerPort: 8010}
          # Without this, a rollout succeeds although the archiver exits at each start.
          readinessProbe:
            httpGet: {path: /metrics, port: web}
            initialDelaySeconds: 5
            periodSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            # It loads each backup, so it needs as much memory as a node.
            requests: {cpu: 50m, memory: 2Gi}
            limits: {memory: 2Gi}
          volumeMounts:
            - {name: archive, mountPath: /archive}
            - {name: key, mountPath: /etc/doozer, readOnly: true}
            # For 'doozerd look'. An emptyDir would stop 'kubectl drain'.
            - {name: archive, mountPath: /tmp, subPath: tmp}
      volumes:
        - name: key
          secret: {secretName: doozer-archive, defaultMode: 0400}
  volumeClaimTemplates:
    - metadata:
        name: archive
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 50Gi}
