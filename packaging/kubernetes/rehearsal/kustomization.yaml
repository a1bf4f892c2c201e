# Restores a separate cluster, which can run beside the original. See docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: doozer-rehearsal
# To rehearse with a file, name ../restore here, and attach the file to the job.
resources: [../restore-bucket]
patches:
  - target: {kind: Job}
    patch: |
      - {op: add, path: /spec/template/spec/containers/0/command/-, value: --copy}
