# An open job that any number of pods can take part in. kubernetes.yaml shows how to push the image.
#   starling token | kubectl create secret generic starling-token --from-file=token=/dev/stdin
#   kubectl apply -f kubernetes-open.yaml
#   kubectl scale deployment starling-open --replicas 12    # at any time, up or down
#   kubectl cp POD:/run/starling results                    # after the run; all pods have one model
# A pod that starts after the end finds no member, and begins a new job.
apiVersion: v1
kind: ConfigMap
metadata:
  name: starling-open
data:
  run.toml: |
    [shared.objective]
    kind = "reference_quadratic"
    [shared.stop]
    steps = 100_000_000
---
apiVersion: v1
kind: Service
metadata:
  name: starling-open
spec:
  clusterIP: None  # so this name has the addresses of all pods
  publishNotReadyAddresses: true
  selector: {app: starling-open}
  ports:
    - port: 7000
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: starling-open
spec:
  replicas: 4
  selector:
    matchLabels: {app: starling-open}
  template:
    metadata:
      labels: {app: starling-open}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 7000, runAsGroup: 7000, fsGroup: 7000}
      # The node is an init container: Kubernetes starts it again until it exits with 0.
      initContainers:
        - name: node
          image: registry.example/starling:0.5.0
          command: [starling-node]
          args: [--config, /etc/starling/run.toml, --out, /run/starling,
                 --listen, ":7000", --join, "starling-open:7000"]
          env:
            - name: STARLING_TOKEN
              valueFrom:
                secretKeyRef: {name: starling-token, key: token}
          ports:
            - containerPort: 7000
          securityContext: &restricted
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /etc/starling}
            - {name: results, mountPath: /run/starling}
      containers:
        - name: results
          image: registry.example/starling:0.5.0
          command: [sleep, infinity]
          securityContext: *restricted
          volumeMounts:
            - {name: results, mountPath: /run/starling}
      volumes:
        - name: config
          configMap: {name: starling-open}
        - name: results
          emptyDir: {}
