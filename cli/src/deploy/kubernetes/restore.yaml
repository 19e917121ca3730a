# Restores a backup of <program> into the volume of its first host. Before you apply this, scale the
# StatefulSet to 0 and delete the claims of its pods. When the job has completed, scale it up again.
# Delete only the job afterwards: `kubectl delete -f` on this file also deletes the restored data.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-<name>-0
  labels: {app: <name>}
spec:
  <claim>
---
apiVersion: batch/v1
kind: Job
metadata:
  name: <name>-restore
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {app: <name>-restore}
    spec:
      <pod>
      restartPolicy: Never
      # This also tests the backup while the first volume still has data, which the restore would refuse.
      initContainers:
        - name: verify
          <container>
          args: [kernel, verify, <backup>]
          volumeMounts:
            - {name: backups, mountPath: /backups, readOnly: true}
      containers:
        - name: restore
          <container>
          args:
            - kernel
            - restore
            - <backup>
            - --name=<name>-0
            - --listen=[::]:<port>
            - --address=<name>-0.<service>
            - --data=/data/host
            - --secret-file=/secret/secret
            - --keep-tokens # if tokens
          volumeMounts:
            <mounts>
            - {name: data, mountPath: /data}
            - {name: backups, mountPath: /backups, readOnly: true}
      volumes:
        <volumes>
        - {name: data, persistentVolumeClaim: {claimName: data-<name>-0}}
        - {name: backups, persistentVolumeClaim: {claimName: <name>-backups}}
