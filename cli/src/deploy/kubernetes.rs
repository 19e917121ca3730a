//! Generates the Kubernetes manifests that run the hosts of a program.

/// The parameters of the manifests.
#[derive(Debug)]
pub struct Manifest<'a> {
    pub program: &'a str,
    /// The container image with the program as its entry point.
    pub image: &'a str,
    pub hosts: u16,
    pub port: u16,
    /// The number of hosts that may be stopped at the same time.
    pub tolerance: u32,
}

const TEXT: &str = r#"# The hosts of <program>. Their names and volumes persist across restarts.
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
  # The cluster bootstraps only when all hosts are running.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: <name>}
  template:
    metadata:
      labels: {app: <name>}
    spec:
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10000
        runAsGroup: 10000
        fsGroup: 10000
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: <name>}
      containers:
        - name: host
          image: <image>
          args:
            - kernel
            - --name
            - $(HOST)
            - --listen
            - 0.0.0.0:<port>
            - --data
            - /data/host
            - --peers
            - <peers>
          env:
            - name: HOST
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          ports:
            - {name: hosts, containerPort: <port>}
          startupProbe:
            tcpSocket: {port: hosts}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            tcpSocket: {port: hosts}
            periodSeconds: 10
            failureThreshold: 6
          # A rolling update continues only when this host's replicas have caught up.
          readinessProbe:
            exec:
              command: [/<program>, kernel, status, --ready, --data, /data/host]
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: temporary, mountPath: /tmp}
      volumes:
        - {name: temporary, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
"#;

impl Manifest<'_> {
    /// Renders the manifests as YAML.
    pub fn text(&self) -> String {
        // Kubernetes names consist of lower-case letters, digits and dashes.
        let name = self.program.to_lowercase().replace('_', "-");
        let port = self.port;
        let peers =
            (0..self.hosts).map(|host| format!("{name}-{host}={name}-{host}.{name}:{port}"));
        let peers: Vec<String> = peers.collect();
        // Substitute the image last, because it may contain anything, even a placeholder.
        TEXT.replace("<peers>", &peers.join(","))
            .replace("<port>", &port.to_string())
            .replace("<hosts>", &self.hosts.to_string())
            .replace("<tolerance>", &self.tolerance.to_string())
            .replace("<name>", &name)
            .replace("<program>", self.program)
            .replace("<image>", &serde_json::Value::from(self.image).to_string())
    }
}
