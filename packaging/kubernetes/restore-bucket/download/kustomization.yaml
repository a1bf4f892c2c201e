# Lets the job download the archive first, to a volume that is deleted with the job.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: job.yaml
