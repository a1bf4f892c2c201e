# Restores the archive's copy into a new volume for doozer-0. See docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../restore]
components: [download, ../bucket] # in this order, so that the image gets its name
patches:
  - path: job.yaml
