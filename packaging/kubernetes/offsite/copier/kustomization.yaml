# Adds the container that copies to the archiver's pod.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: StatefulSet, name: doozer-archive}
    path: archiver.yaml
