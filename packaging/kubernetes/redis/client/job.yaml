# A first client. Your programs need the same address, master's name and password.
apiVersion: batch/v1
kind: Job
metadata:
  name: doozer-redis-client
spec:
  ttlSecondsAfterFinished: 600
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: client
          image: redis
          command: [sh, -ec]
          args:
            - |
              master=$(redis-cli -e -h doozer-redis-sentinel -p 26379 SENTINEL get-master-addr-by-name cache)
              set -- $master
              redis-cli -e -h "$1" -p "$2" SET doozer:hello world EX 60
          env:
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: doozer-redis-auth, key: password}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
