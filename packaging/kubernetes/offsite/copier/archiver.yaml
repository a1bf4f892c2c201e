# The stamp is on the volume, so that the alert survives a restart of the pod.
- {op: add, path: /spec/template/spec/containers/0/command/-, value: --copy-stamp=/archive/copy/stamp}
- op: add
  path: /spec/template/spec/containers/-
  value:
    name: copy
    image: localhost/doozer-offsite:latest
    imagePullPolicy: IfNotPresent
    command: [upload, /archive/doozer, /copy/stamp, /dev/shm/copied]
    env:
      - name: NAMESPACE
        valueFrom:
          fieldRef: {fieldPath: metadata.namespace}
    envFrom:
      - configMapRef: {name: doozer-bucket}
    # The pod is ready if the last run has succeeded.
    readinessProbe:
      exec: {command: [test, -e, /dev/shm/copied]}
      timeoutSeconds: 5
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    resources:
      requests: {cpu: 50m, memory: 256Mi}
      limits: {memory: 256Mi}
    volumeMounts:
      - {name: archive, mountPath: /archive, readOnly: true}
      - {name: archive, mountPath: /copy, subPath: copy}
      - {name: rclone, mountPath: /etc/rclone, readOnly: true}
      - {name: archive, mountPath: /tmp, subPath: tmp}
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: rclone
    # A missing Secret stops only the copy, not the archiver.
    secret: {secretName: doozer-rclone, defaultMode: 0400, optional: true}
