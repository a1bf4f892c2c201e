# Restores the archive into a new volume for doozer-0. See docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../restore]
patches:
  - path: job.yaml
