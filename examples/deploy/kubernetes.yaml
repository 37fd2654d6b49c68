# Four nodes, one per pod. Build the image with Containerfile. Replace registry.example by a
# registry that your cluster can read, here and below. Then:
#   podman push starling registry.example/starling:0.8.0
#   starling keygen --nodes 4 --output keys
#   kubectl create configmap starling --from-file=run.toml --from-file=keys/public_keys.toml
#   kubectl create secret generic starling --from-file=keys
#   kubectl apply -f kubernetes.yaml
#   kubectl cp starling-0:/run/starling results    # after the run
# Each pod has a volume, so the run continues after a drain or a rollout, and stays finished after
# its end. For a new run:
#   kubectl delete -f kubernetes.yaml && kubectl delete pvc -l app=starling
apiVersion: v1
kind: Service
metadata:
  name: starling
spec:
  clusterIP: None
  publishNotReadyAddresses: true  # nodes look for each other before they are ready
  selector: {app: starling}
  ports:
    - port: 7000
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: starling
spec:
  serviceName: starling
  replicas: 4
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: starling}
  template:
    metadata:
      labels: {app: starling}
    spec:
      automountServiceAccountToken: false  # so no pod can ask for the other keys
      securityContext: {runAsNonRoot: true, runAsUser: 7000, runAsGroup: 7000, fsGroup: 7000}
      terminationGracePeriodSeconds: 40
      containers:
        - name: node
          image: registry.example/starling:0.8.0
          env:
            - name: STARLING_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']  # Kubernetes 1.28
            - name: STARLING_LOCAL_SECRET_KEY_FILE
              value: /etc/starling-key/node.secret
          command:
            - sh
            - -c
            # The shell passes SIGTERM on. After the end of the run, the pod only keeps its results.
            # A stop is no end: all nodes stop if the run cannot spare a pod that goes.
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
                case $code in 3) ;; *) is_over || exit $code ;; esac
              fi
              trap 'exit 0' TERM
              touch /run/starling/ended
              while sleep 1; do :; done
            - node
          args: [--config, /etc/starling/run.toml, --out, /run/starling]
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
            - name: keys  # only the key of this pod
              mountPath: /etc/starling-key/node.secret
              subPathExpr: node-$(STARLING_ID).secret
            - {name: results, mountPath: /run/starling}
      volumes:
        - name: config
          configMap: {name: starling}
        - name: keys
          secret: {secretName: starling, defaultMode: 0440}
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
  name: starling
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: starling}
