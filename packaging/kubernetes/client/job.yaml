# A first client. Your programs need the same fsGroup, variable and volume.
apiVersion: batch/v1
kind: Job
metadata:
  name: doozer-client
spec:
  ttlSecondsAfterFinished: 600
  template:
    spec:
      restartPolicy: OnFailure
      automountServiceAccountToken: false
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532 # lets the program read its key file
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: client
          image: localhost/doozer:latest
          imagePullPolicy: IfNotPresent
          command: [doozer, get, /app/color]
          env:
            - {name: DOOZER_URI, value: /etc/doozer/key}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: key, mountPath: /etc/doozer, readOnly: true}
      volumes:
        - name: key
          secret: {secretName: doozer-web, defaultMode: 0400}
