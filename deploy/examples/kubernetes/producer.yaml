# A producer as a pod: it sends 100 synthetic events a second for five minutes, with the profile of the client trial.
# Give it the name of your image. docs/operate/kubernetes.md has the steps.
apiVersion: batch/v1
kind: Job
metadata: { name: trial }
spec:
  backoffLimit: 0
  template:
    metadata: { labels: { app: trial } }
    spec:
      restartPolicy: Never
      securityContext: { runAsNonRoot: true, fsGroup: 7400, seccompProfile: { type: RuntimeDefault } }
      volumes: [{ name: profile, secret: { secretName: sluice-client-trial, defaultMode: 0440 } }]
      containers:
        - name: trial
          image: registry.example.org/sluice:0.10.0
          command: [sluice, send, --generate, "30000", --rate, "100", --profile, /profile]
          volumeMounts: [{ name: profile, mountPath: /profile }]
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
