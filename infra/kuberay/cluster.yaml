# A Ray cluster on Kubernetes, for KubeRay 1.6 or newer. The operator generates the token in the secret `vsr`; other secrets are in `vsr-keys`.
# Nothing is exposed: connect by `kubectl port-forward`. The network policy blocks all other access to the pods.
apiVersion: ray.io/v1
kind: RayCluster
metadata:
  name: vsr
spec:
  rayVersion: 2.61.0
  authOptions:
    mode: token
  enableInTreeAutoscaling: true
  autoscalerOptions:
    idleTimeoutSeconds: 600
    resources:
      requests: {cpu: 250m, memory: 512Mi}
      limits: {cpu: 500m, memory: 1Gi}
  headGroupSpec:
    serviceType: ClusterIP
    rayStartParams:
      dashboard-host: 0.0.0.0 # within the pod, for the operator and port-forward; requires the token
      num-cpus: "4"
      disable-usage-stats: "true"
    template:
      spec:
        nodeSelector: {vsr/capacity: on-demand}
        securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000}
        containers:
          - name: ray-head
            image: REGISTRY/vsr:TAG
            env:
              - {name: VSR_GPUS, value: "8"} # a stage with a network asks the autoscaler for up to this many
              - {name: MLFLOW_TRACKING_URI, value: "http://MLFLOW:5000"} # its user and password go into `vsr-keys`
            envFrom: [{secretRef: {name: vsr-keys}}]
            ports:
              - {containerPort: 6379, name: gcs-server}
              - {containerPort: 8265, name: dashboard}
            resources:
              requests: {cpu: "4", memory: 16Gi}
              limits: {cpu: "4", memory: 16Gi}
            volumeMounts: [{name: work, mountPath: /shared}]
        volumes:
          - name: work
            persistentVolumeClaim: {claimName: vsr-work}
  workerGroupSpecs:
    - groupName: gpu
      replicas: 1
      minReplicas: 1 # with 0, an idle cluster costs less, and a stage waits for its first GPU
      maxReplicas: 8
      rayStartParams: {}
      template:
        spec:
          nodeSelector: {vsr/capacity: spot}
          tolerations: [{key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}]
          securityContext: {runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000}
          terminationGracePeriodSeconds: 60
          containers:
            - name: ray-worker
              image: REGISTRY/vsr:TAG
              envFrom: [{secretRef: {name: vsr-keys}}]
              resources:
                requests: {cpu: "8", memory: 28Gi, nvidia.com/gpu: "1"}
                limits: {cpu: "8", memory: 28Gi, nvidia.com/gpu: "1"}
              volumeMounts: [{name: shm, mountPath: /dev/shm}, {name: cache, mountPath: /tmp}]
          volumes:
            - name: cache # copies of clips and checkpoints; deleted with the pod
              ephemeral:
                volumeClaimTemplate:
                  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 500Gi}}}
            - name: shm
              emptyDir: {medium: Memory, sizeLimit: 10Gi} # for Ray's object store, which wants 30 % of the pod's memory
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: vsr-work
spec:
  accessModes: [ReadWriteOnce] # only the head node mounts it and sends files to the others
  resources:
    requests: {storage: 1Ti}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: vsr
spec:
  podSelector:
    matchLabels: {ray.io/cluster: vsr}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {ray.io/cluster: vsr}
        - namespaceSelector: {} # but only the pods of the operator
          podSelector:
            matchLabels: {app.kubernetes.io/name: kuberay-operator}
