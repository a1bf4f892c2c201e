# The nodes and the archiver. See docs/kubernetes.md.
# Don't add a namePrefix: the names of the pods are in the key files.
# Add founded.yaml to the resources once the cluster serves.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [doozer.yaml, archiver.yaml]
components: [image]
replicas: [{name: doozer, count: 3}]
