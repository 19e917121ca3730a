---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: <name>-main
  labels: {app: <name>-main}
spec:
  replicas: 1
  # The old `main` stops before the new one starts.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: <name>-main}
  template:
    metadata:
      labels: {app: <name>-main}
    spec:
      <pod>
      # By default, a pod stays on a failed node for five minutes.
      tolerations:
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      containers:
        - name: main
          <container>
            - {name: CMSL_CLUSTER, value: "<service>"}
            - {name: CMSL_SECRET_FILE, value: /secret/secret}
          args: <arguments>
          volumeMounts:
            <mounts>
      volumes:
        <volumes>
