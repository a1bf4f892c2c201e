apiVersion: batch/v1
kind: Job
metadata:
  name: doozer-restore
spec:
  template:
    spec:
      initContainers:
        - name: download
          image: localhost/doozer-offsite:latest
          imagePullPolicy: IfNotPresent
          command: [download, /archive/doozer]
          envFrom:
            - configMapRef: {name: doozer-bucket}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 512Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: archive, mountPath: /archive}
            - {name: rclone, mountPath: /etc/rclone, readOnly: true}
      containers:
        - name: restore
          volumeMounts:
            - {name: archive, mountPath: /archive, readOnly: true}
      volumes:
        - name: rclone
          secret: {secretName: doozer-rclone, defaultMode: 0400}
        - name: archive
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                resources:
                  requests: {storage: 50Gi} # at least as much as the bucket holds
