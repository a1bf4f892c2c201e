apiVersion: batch/v1
kind: Job
metadata:
  name: doozer-restore
spec:
  template:
    spec:
      containers:
        - name: restore
          args:
            - --from=/archive/doozer
            # Without this, it restores the end of the archive.
            # - --to=2026-12-23T15:04:05Z
          volumeMounts:
            - {name: archive, mountPath: /archive, readOnly: true}
      volumes:
        - name: archive
          persistentVolumeClaim: {claimName: archive-doozer-archive-0}
