# Three Redis servers, each with its agent. See docs/redis-kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [redis.yaml]
components: [../image, image]
# A change of these files starts a rollout.
configMapGenerator: [{name: doozer-redis, files: [redis.conf, repair-aof]}]
