# What to restore.
apiVersion: batch/v1
kind: Job
metadata:
  name: doozer-restore
spec:
  template:
    spec:
      initContainers:
        - name: download
          env:
            # The cluster's id, if the bucket has the archives of several.
            - {name: CLUSTER, value: ""}
      containers:
        - name: restore
          args:
            - --from=/archive/doozer
            # Without this, it restores the end of the archive.
            # - --to=2026-12-23T15:04:05Z
