# Add this to the resources in kustomization.yaml once the cluster serves. From then on, a pod with
# an empty volume joins the others, and never starts a new store. Pods read it when they start, so
# it needs no rollout.
apiVersion: v1
kind: ConfigMap
metadata:
  name: doozer-founded
data:
  DOOZERD_JOIN: doozer-0.doozer:8046,doozer-1.doozer:8046,doozer-2.doozer:8046
