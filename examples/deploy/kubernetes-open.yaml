# An open job that any number of pods can take part in. kubernetes.yaml shows how to push the image.
#   starling token | kubectl create secret generic starling-token --from-file=token=/dev/stdin
#   kubectl apply -f kubernetes-open.yaml
#   kubectl scale statefulset starling-open --replicas 12   # at any time, up or down
#   kubectl cp starling-open-0:/run/starling results        # after the run; all pods have one model
# Each pod has a volume, so the job outlives all pods, and stays finished after its end. But a pod
# that has missed the end finds no member, and trains alone. For a new job:
#   kubectl delete -f kubernetes-open.yaml && kubectl delete pvc -l app=starling-open
apiVersion: v1
kind: ConfigMap
metadata:
  name: starling-open
data:
  run.toml: |
    [shared.objective]
    kind = "reference_quadratic"
    [shared.membership]
    checkpoint_every = 10_000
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
kind: StatefulSet
metadata:
  name: starling-open
spec:
  serviceName: starling-open
  replicas: 4
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: starling-open}
  template:
    metadata:
      labels: {app: starling-open}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, runAsUser: 7000, runAsGroup: 7000, fsGroup: 7000}
      terminationGracePeriodSeconds: 40
      containers:
        - name: node
          image: registry.example/starling:0.8.0
          command:
            - sh
            - -c
            # The shell passes SIGTERM on. After the end of the run, the pod only keeps its results.
            # A used budget (3) and `starling stop` (130) are ends, too.
            - |
              trap 'kill -TERM $!; wait $!; exit $?' TERM
              is_over() {
                test -e /run/starling/ended || grep -qsE \
                  '^  "ending": "(converged|unconfirmed|all steps done|target missed)' /run/starling/node-*/summary.json
              }
              if ! is_over; then
                starling-node "$@" &
                wait $!
                code=$?
                case $code in 0 | 3 | 130) ;; *) is_over || exit $code ;; esac
              fi
              trap 'exit 0' TERM
              touch /run/starling/ended
              while sleep 1; do :; done
            - node
          args: [--config, /etc/starling/run.toml, --out, /run/starling,
                 --listen, ":7000", --join, "starling-open:7000"]
          env:
            - name: STARLING_TOKEN
              valueFrom:
                secretKeyRef: {name: starling-token, key: token}
          ports:
            - containerPort: 7000
          readinessProbe:  # a rollout or a drain goes on when this pod has the model again
            exec:
              command:
                - sh
                - -c
                - |
                  test -e /run/starling/ended ||
                    starling status /run/starling --json | grep -q '"phase": *"running"'
            timeoutSeconds: 15
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /etc/starling}
            - {name: results, mountPath: /run/starling}
      volumes:
        - name: config
          configMap: {name: starling-open}
  volumeClaimTemplates:  # the checkpoints and the results outlive a pod
    - metadata:
        name: results
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 1Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: starling-open
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: starling-open}
