# Lets all pods run on one small machine.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: doozer}
    patch: |
      - {op: remove, path: /spec/template/spec/affinity}
  - target: {kind: StatefulSet}
    patch: |
      - {op: replace, path: /spec/template/spec/containers/0/resources/requests/memory, value: 512Mi}
      - {op: replace, path: /spec/template/spec/containers/0/resources/limits/memory, value: 512Mi}
