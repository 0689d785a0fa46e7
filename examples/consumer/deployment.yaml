# docs/production/kubernetes.md explains the probes and the times.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: inventory
spec:
  replicas: 2
  # Watch each new pod for a minute before an old one goes. A broken handler makes its pod
  # unready only after 20 messages have failed.
  minReadySeconds: 60
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {app: inventory}
  template:
    metadata:
      labels: {app: inventory}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "8080"}
    spec:
      terminationGracePeriodSeconds: 80 # 60 s for consumers, and 20 s for a relay
      containers:
        - name: inventory
          image: inventory:1 # your image
          ports:
            - {name: http, containerPort: 8080}
          env:
            - {name: LISTEN, value: ":8080"}
            - {name: OTEL_SERVICE_NAME, value: inventory}
          envFrom:
            - secretRef: {name: inventory} # DATABASE_URL and NATS_URL
          startupProbe: # the port opens after the migrations
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /livez, port: http}
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            failureThreshold: 2
          resources:
            requests: {cpu: 100m, memory: 64Mi}
            limits: {memory: 256Mi}
          securityContext: # for the Pod Security Standard "restricted"
            runAsNonRoot: true
            runAsUser: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
