# The image of all pods.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images: [{name: localhost/doozer, newName: localhost/doozer, newTag: latest}]
