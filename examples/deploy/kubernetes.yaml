# Four nodes, one per pod. Build the image with Containerfile. Replace registry.example by a
# registry that your cluster can read, here and below. Then:
#   podman push starling registry.example/starling:0.5.0
#   starling keygen --nodes 4 --output keys
#   kubectl create configmap starling --from-file=run.toml --from-file=keys/public_keys.toml
#   kubectl create secret generic starling --from-file=keys
#   kubectl apply -f kubernetes.yaml
#   kubectl cp starling-0:/run/starling results    # after the run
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
      # The node is an init container: Kubernetes starts it again until it exits with 0.
      initContainers:
        - name: node
          image: registry.example/starling:0.5.0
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
            # A used budget (3) and `starling stop` (130) are ends, too. The shell passes SIGTERM on.
            - |
              trap 'kill -TERM $!; wait $!; exit $?' TERM
              starling-node "$@" &
              wait $!
              code=$?
              case $code in 3 | 130) exit 0 ;; *) exit $code ;; esac
            - node
          args: [--config, /etc/starling/run.toml, --out, /run/starling]
          ports:
            - containerPort: 7000
          securityContext: &restricted
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: config, mountPath: /etc/starling}
            - name: keys  # only the key of this pod
              mountPath: /etc/starling-key/node.secret
              subPathExpr: node-$(STARLING_ID).secret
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
          configMap: {name: starling}
        - name: keys
          secret: {secretName: starling, defaultMode: 0440}
        - name: results
          emptyDir: {}
