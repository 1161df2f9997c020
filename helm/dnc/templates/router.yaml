{{- $of := list . "router" .Values.router (dict "grpc" 7400 "http" 7480 "metrics" 7483) -}}
{{- $name := printf "%s-router" (include "dnc.fullname" .) -}}
{{- $secured := include "dnc.secured" . | fromJson -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "dnc.metadata" (list . "router" $name) | nindent 2 }}
spec:
  {{- if not .Values.router.autoscaling.enabled }}
  replicas: {{ .Values.router.replicas }}
  {{- end }}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "dnc.selector" $of | nindent 6 }}
  template:
    metadata:
      {{- include "dnc.podMetadata" $of | nindent 6 }}
    spec:
      {{- include "dnc.podSpec" $of | nindent 6 }}
      containers:
      - name: router
        {{- include "dnc.container" $of | nindent 8 }}
        args: [router]
        env:
        {{- include "dnc.env" $of | nindent 8 }}
        {{- /* For `kubectl exec`: commands that are typed here ask this router, as the first admin. */}}
        {{- include "dnc.callerEnv" (list $secured "localhost:7400") | nindent 8 }}
        {{- if eq $secured.tls "builtin" }}
        - name: POD_IP
          valueFrom: {fieldRef: {fieldPath: status.podIP}}
        - name: DNC_TLS__HOSTS
          value: {{ join "," (concat (include "dnc.routerHosts" . | fromJsonArray) (list "127.0.0.1" "$(POD_IP)")) | quote }}
        {{- end }}
        {{- with .Values.router.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- with .Values.router.extraEnvFrom }}
        envFrom:
        {{- toYaml . | nindent 8 }}
        {{- end }}
        ports:
        - {name: grpc, containerPort: 7400, protocol: TCP}
        - {name: http, containerPort: 7480, protocol: TCP}
        - {name: metrics, containerPort: 7483, protocol: TCP}
        {{- range include "dnc.listeners" . | fromJsonArray }}
        - {name: {{ .name }}, containerPort: {{ .port }}, protocol: TCP}
        {{- end }}
        {{- if and (include "dnc.kubeIs" (list . "1.30")) .Values.router.drainSeconds }}
        # Lets traffic move to other routers before shutdown. On older Kubernetes versions, clients retry on another router.
        lifecycle: {preStop: {sleep: {seconds: {{ .Values.router.drainSeconds }}}}}
        {{- end }}
        {{- include "dnc.probes" $of | nindent 8 }}
        resources:
          {{- toYaml .Values.router.resources | nindent 10 }}
        volumeMounts:
        - {name: spool, mountPath: /var/spool/dnc}
        {{- if or .Values.secretKey.value .Values.secretKey.existingSecret }}
        - {name: secret-key, mountPath: /etc/dnc-secret, readOnly: true}
        {{- end }}
        {{- range $name, $_ := include "dnc.sipSecrets" . | fromJson }}
        - {name: {{ $name }}, mountPath: /etc/{{ $name }}, readOnly: true}
        {{- end }}
        {{- include "dnc.volumeMounts" $of | nindent 8 }}
      volumes:
      - name: spool
        emptyDir: {sizeLimit: {{ .Values.router.spoolSize }}}
      {{- if or .Values.secretKey.value .Values.secretKey.existingSecret }}
      - name: secret-key
        secret:
          secretName: {{ default (printf "%s-secret-key" (include "dnc.fullname" .)) .Values.secretKey.existingSecret }}
          items: [{key: {{ ternary .Values.secretKey.existingSecretKey "secret-key" (ne .Values.secretKey.existingSecret "") }}, path: key}]
      {{- end }}
      {{- range $name, $secret := include "dnc.sipSecrets" . | fromJson }}
      - name: {{ $name }}
        secret: {secretName: {{ $secret | quote }}}
      {{- end }}
      {{- include "dnc.volumes" $of | nindent 6 }}
---
{{ include "dnc.disruptionBudget" $of }}
---
{{ include "dnc.configMap" $of }}
{{- if .Values.router.autoscaling.enabled }}
---
apiVersion: autoscaling/v2{{ if not (include "dnc.kubeIs" (list . "1.23")) }}beta2{{ end }}
kind: HorizontalPodAutoscaler
metadata:
  {{- include "dnc.metadata" (list . "router" $name) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ .Values.router.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.router.autoscaling.maxReplicas }}
  metrics:
  - type: Resource
    resource:
      name: cpu
      target: {type: Utilization, averageUtilization: {{ .Values.router.autoscaling.targetCPUUtilizationPercentage }}}
{{- end }}
{{- if .Values.secretKey.value }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "dnc.metadata" (list . "router" (printf "%s-secret-key" (include "dnc.fullname" .))) | nindent 2 }}
type: Opaque
stringData:
  secret-key: {{ .Values.secretKey.value | quote }}
{{- end }}
