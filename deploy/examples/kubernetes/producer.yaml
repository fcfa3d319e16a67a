# A producer as a pod: it sends 100 synthetic events a second, with the profile of the client feed-a.
# Give it the name of your image. docs/operate/kubernetes.md has the steps.
apiVersion: apps/v1
kind: Deployment
metadata: { name: feed-a }
spec:
  selector: { matchLabels: { app: feed-a } }
  template:
    metadata: { labels: { app: feed-a } }
    spec:
      securityContext: { runAsNonRoot: true, fsGroup: 7400, seccompProfile: { type: RuntimeDefault } }
      volumes: [{ name: profile, secret: { secretName: sluice-client-feed-a, defaultMode: 0440 } }]
      containers:
        - name: feed-a
          image: registry.example.org/sluice:0.9.0
          command: [sluice, send, --generate, "0", --rate, "100", --source, feed-a, --profile, /profile]
          volumeMounts: [{ name: profile, mountPath: /profile }]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
