# Restores a backup from standard input into a new volume for doozer-0. See docs/kubernetes.md.
# Afterwards, delete only the job: 'kubectl delete -k' would delete the volume too.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-doozer-0
  labels: {app: doozer}
spec:
  # The same as volumeClaimTemplates in doozer.yaml.
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 10Gi}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: doozer-restore
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: restore
          image: localhost/doozer:latest
          imagePullPolicy: IfNotPresent
          command: [doozerd, restore, --name=doozer-0, --data-dir=/data/node]
          args: [--from=-]
          stdin: true
          stdinOnce: true
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            # It needs about 1.3 times the memory of a node, but only if the store is full.
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 3Gi}
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-doozer-0}
