# The hosts of <program>. They need this secret, which changes only after `kernel rotate`:
#   <create-secret>
# Their gateways need a certificate, and read it again when it changes: # if https
#   <create-certificate> # if https
# `kubectl delete -f` on this file also deletes the claim with the backups.
apiVersion: v1
kind: Service
metadata:
  name: <name>
  labels: {app: <name>}
spec:
  clusterIP: None
  # Hosts must resolve each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app: <name>}
  ports:
    - {name: hosts, port: <port>}
    - {name: metrics, port: <metrics>}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: <name>
spec:
  maxUnavailable: <tolerance>
  selector:
    matchLabels: {app: <name>}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: <name>
  labels: {app: <name>}
spec:
  serviceName: <name>
  replicas: <hosts>
  # The cluster bootstraps only when all hosts in --peers are running.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: <name>}
  template:
    metadata:
      labels: {app: <name>}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "<metrics>"}
    spec:
      <pod>
      # A pod stops within seconds, unless a server needs it for its quorum. Then it waits, for up to a year.
      terminationGracePeriodSeconds: 31536000
      # The preStop hook could not kill a frozen host that is process 1.
      shareProcessNamespace: true
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {app: <name>}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: <name>}
      containers:
        - name: host
          <host-container>
          args:
            - kernel
            - --name=$(POD)
            - --listen=[::]:<port>
            - --address=$(POD).<service>
            - --data=/data/host
            - --secret-file=/secret/secret
            - --peers=<peers>
            - --discover=<service>
            - --replace-after=300
            - --metrics=[::]:<metrics>
            - --gateway=[::]:<gateway> # if gateway
            - --gateway-idle=<idle> # if idle
            - --gateway-plain # if http
            - --gateway-cert=/tls/tls.crt # if https
            - --gateway-key=/tls/tls.key # if https
          ports:
            - {name: hosts, containerPort: <port>}
            - {name: metrics, containerPort: <metrics>}
            - {name: gateway, containerPort: <gateway>} # if gateway
          startupProbe:
            tcpSocket: {port: hosts}
            periodSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 20
          # The operating system still accepts connections for a frozen process, so the host must answer.
          livenessProbe:
            exec:
              command: [/<program>, kernel, status, --alive, --data, /data/host]
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 20
          # A rolling update continues only when this host's replicas have caught up. From then on, failures
          # of other hosts do not take the pod out of a Service.
          readinessProbe:
            exec:
              command: [/<program>, kernel, status, --serving, --data, /data/host]
            periodSeconds: 5
            timeoutSeconds: 10
          lifecycle:
            preStop:
              exec:
                command: [/<program>, kernel, prestop, --kill-after=60, --data, /data/host]
          volumeMounts:
            <mounts>
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true} # if https
      volumes:
        <volumes>
        - {name: tls, secret: {secretName: <name>-tls}} # if https
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        <claim>
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: <name>-backups
spec:
  <claim>
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: <name>-backup
spec:
  schedule: "17 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata:
          labels: {app: <name>-backup}
        spec:
          <pod>
          restartPolicy: Never
          containers:
            - name: backup
              <container>
              args: [kernel, backup, /backups, --keep=7, "--cluster=<service>", --secret-file=/secret/secret]
              volumeMounts:
                <mounts>
                - {name: backups, mountPath: /backups}
          volumes:
            <volumes>
            - {name: backups, persistentVolumeClaim: {claimName: <name>-backups}}
