# The image of Redis or Valkey. It must have redis-server, redis-cli, sh, awk, grep and
# the core utilities, as those based on Debian or Alpine do.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images: [{name: redis, newName: docker.io/library/redis, newTag: "8.8"}]
