---
# Any ready host takes any call. This command prints a token:
#   kubectl exec <name>-0 -- /<program> kernel token NAME --allow '*' --data /data/host
apiVersion: v1
kind: Service
metadata:
  name: <name>-gateway
  labels: {app: <name>}
spec:
  selector: {app: <name>}
  ports:
    - {name: http, port: <gateway>, targetPort: gateway} # if http
    - {name: https, port: <gateway>, targetPort: gateway} # if https
