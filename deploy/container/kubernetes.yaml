# kubernetes.yaml - a cluster of three nodes in Kubernetes 1.25 or newer. docs/install.md has the steps before and after.
#
# Before: the image in your registry, seccomp.json on the machines, and a Secret with the certificates.
# After, once:  kubectl exec sluice-0 -- sluice cluster init 1=sluice-0.sluice:7401 2=sluice-1.sluice:7401 3=sluice-2.sluice:7401
apiVersion: v1
kind: ConfigMap
metadata:
  name: sluice
data:
  # @ID@ is the number of the pod, from 1 on, and @NAME@ its name.
  sluiced.yaml: |
    environment: dev
    node: {id: @ID@, name: @NAME@, zone: @NAME@}
    data: {dir: /var/lib/sluice}
    tls:
      ca: /etc/sluice/tls/ca.crt
      cert: /etc/sluice/tls/node-@ID@.crt
      key: /etc/sluice/tls/node-@ID@.key
    peer: {listen: "0.0.0.0:7401", advertise: "@NAME@.sluice:7401"}
    admin: {listen: "0.0.0.0:7402"}
    ingest:
      address: [0.0.0.0]
      tcp: {tls: true}
      udp: {enabled: false}
---
# Gives each pod a name, also before it is ready: the nodes find one another by these.
apiVersion: v1
kind: Service
metadata:
  name: sluice
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: sluice}
  ports:
    - {name: events, port: 7400}
    - {name: peers, port: 7401}
    - {name: admin, port: 7402}
---
# At most one node may be away at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: sluice
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: sluice}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sluice
spec:
  serviceName: sluice
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: sluice}
  template:
    metadata:
      labels: {app: sluice}
    spec:
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: sluice}
      securityContext:
        runAsNonRoot: true
        runAsUser: 7400
        runAsGroup: 7400
        fsGroup: 7400
        seccompProfile: {type: Localhost, localhostProfile: sluice.json}
      containers:
        - name: sluiced
          image: registry.example.org/sluice:0.4.0
          command: [/bin/sh, -ec]
          args:
            - |
              id=$((${HOSTNAME##*-} + 1))
              sed "s/@ID@/$id/g; s/@NAME@/$HOSTNAME/g" /etc/sluice/template/sluiced.yaml >/run/sluice/sluiced.yaml
              exec sluiced --config /run/sluice/sluiced.yaml
          ports:
            - {name: events, containerPort: 7400}
            - {name: peers, containerPort: 7401}
            - {name: admin, containerPort: 7402}
          startupProbe:           # a long log takes a while to read
            exec: {command: [sluice, status]}
            periodSeconds: 5
            failureThreshold: 720
          readinessProbe:
            exec: {command: [sluice, status]}
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests: {cpu: "1", memory: 640Mi}
            limits: {memory: 640Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/sluice}
            - {name: run, mountPath: /run/sluice}
            - {name: template, mountPath: /etc/sluice/template, readOnly: true}
            - {name: tls, mountPath: /etc/sluice/tls, readOnly: true}
      volumes:
        - {name: run, emptyDir: {}}
        - {name: template, configMap: {name: sluice}}
        - {name: tls, secret: {secretName: sluice-tls, defaultMode: 0440}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
