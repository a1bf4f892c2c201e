# A cache without volumes. Its group also needs restart_wait_ms=0.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: doozer-redis}
    patch: |
      - {op: remove, path: /spec/volumeClaimTemplates}
      - {op: add, path: /spec/template/spec/volumes/-, value: {name: data, emptyDir: {}}}
      - op: add
        path: /spec/template/spec/initContainers/0/args
        value: [--appendonly, "no", --rdb-del-sync-files, "yes", --maxmemory-policy, allkeys-lru]
