# The address for clients. It has a cluster IP, because DNS caches keep the old address of a pod.
apiVersion: v1
kind: Service
metadata:
  name: doozer-redis-sentinel
  labels: {app: doozer-redis}
spec:
  selector: {app: doozer-redis}
  ports:
    - {name: sentinel, port: 26379}
---
# Prometheus finds all agents here, also those that are not ready.
apiVersion: v1
kind: Service
metadata:
  name: doozer-redis
  labels: {app: doozer-redis}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: doozer-redis}
  ports:
    - {name: web, port: 9121}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: doozer-redis
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: doozer-redis}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: doozer-redis
spec:
  serviceName: doozer-redis
  replicas: 3
  # The first election needs all agents.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: doozer-redis}
  template:
    metadata:
      labels: {app: doozer-redis}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # Lets the agent tell a busy server from a hung one, and kill the latter.
      shareProcessNamespace: true
      securityContext:
        runAsUser: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      # A cloud's volume keeps its pod in the zone in which it first ran. DoNotSchedule would
      # block pods whose volumes already share a zone, and all pods on machines without zones.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: doozer-redis}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: doozer-redis}
      # Redis is a sidecar, so it stops only after the agent has passed the master's role on.
      initContainers:
        - name: redis
          restartPolicy: Always
          image: redis
          # A power cut can tear the end of the append-only file.
          command:
            - sh
            - -c
            - sh /etc/redis/repair-aof /data/appendonlydir; exec redis-server /etc/redis/redis.conf "$@"
            - redis
          env:
            # For 'kubectl exec doozer-redis-0 -c redis -- redis-cli'.
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: doozer-redis-auth, key: password}
          ports:
            - {name: redis, containerPort: 6379}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 100m, memory: 1Gi}
            limits: {memory: 1Gi} # see maxmemory in redis.conf
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: conf, mountPath: /etc/redis, readOnly: true}
            - {name: auth, mountPath: /etc/redis-auth, readOnly: true}
      containers:
        - name: agent
          image: localhost/doozer:latest
          imagePullPolicy: IfNotPresent
          command: [doozer, redis, agent]
          args:
            - --group=cache
            - --name=$(POD)
            - --redis=127.0.0.1:6379
            - --announce=$(POD_IP) # not its name, for which caches may have an old address
            - --sentinel=:26379
            - --web=:9121
            - --dir=/data/agent
            - --auth-file=/etc/redis-auth/password
            - --sentinel-auth-file=/etc/redis-auth/password
          env:
            - name: POD
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - {name: DOOZER_URI, value: /etc/doozer/key}
          ports:
            - {name: sentinel, containerPort: 26379}
            - {name: web, containerPort: 9121}
          # The master is ready, and so is a replica that has its data. There is no liveness
          # probe, since it could kill the only server with the last writes.
          readinessProbe:
            httpGet: {path: /read, port: web}
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            # Each machine must remove the pod from the Service before clients look for the next master.
            preStop:
              sleep: {seconds: 5}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 50m, memory: 256Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: conf, mountPath: /etc/redis, readOnly: true} # to check the boot fence
            - {name: auth, mountPath: /etc/redis-auth, readOnly: true}
            - {name: key, mountPath: /etc/doozer, readOnly: true}
      volumes:
        - name: conf
          configMap: {name: doozer-redis}
        - name: auth
          secret: {secretName: doozer-redis-auth, defaultMode: 0400}
        - name: key
          secret: {secretName: doozer-redis-agent, defaultMode: 0400}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
