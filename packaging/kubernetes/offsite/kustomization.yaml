# Copies the archive to object storage. Its settings are in ../bucket.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components: [copier, ../bucket] # in this order, so that the image gets its name
