# The settings of offsite, restore-bucket and rehearsal. See docs/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images: [{name: localhost/doozer-offsite, newName: localhost/doozer-offsite, newTag: latest}]
configMapGenerator:
  - name: doozer-bucket
    literals:
      # A remote in rclone.conf, and its bucket.
      - BUCKET=offsite:doozer
      # Only the archiver of this namespace writes to the bucket.
      - OWNER=default
