{{- if .Values.monitoring.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "dnc.metadata" (list . "monitoring" (include "dnc.fullname" .) .Values.monitoring.serviceMonitor.labels) | nindent 2 }}
spec:
  namespaceSelector: {matchNames: [{{ .Release.Namespace }}]}
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
    matchExpressions:
    # Selects the headless Services, so that each process is scraped once.
    - {key: app.kubernetes.io/component, operator: In, values: [meta, node, router]}
  endpoints:
  {{- /* Where each serves metrics in the clear and without a key. A router's port `http` is its callers'. */}}
  {{- range $port, $roles := dict "http" "meta|node" "metrics" "router" }}
  - port: {{ $port }}
    interval: {{ $.Values.monitoring.serviceMonitor.interval }}
    relabelings:
    - sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component]
      regex: {{ $roles }}
      action: keep
    # The job names that the rules and dashboards expect.
    - sourceLabels: [__meta_kubernetes_service_label_app_kubernetes_io_component]
      targetLabel: job
      replacement: dnc-$1
  {{- end }}
---
{{- end }}
{{- if .Values.monitoring.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "dnc.metadata" (list . "monitoring" (include "dnc.fullname" .) .Values.monitoring.rules.labels) | nindent 2 }}
spec:
  {{- $groups := list }}
  {{- range $path, $_ := .Files.Glob "observability/rules/*.yml" }}
  {{- $rules := $.Files.Get $path | replace "runbook_url: docs/" (printf "runbook_url: %sdocs/" $.Values.monitoring.rules.runbookBase) }}
  {{- $groups = concat $groups ($rules | fromYaml).groups }}
  {{- end }}
  groups:
    {{- toYaml $groups | nindent 4 }}
---
{{- end }}
{{- if .Values.monitoring.dashboards.enabled }}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "dnc.metadata" (list . "monitoring" (printf "%s-dashboards" (include "dnc.fullname" .)) .Values.monitoring.dashboards.labels .Values.monitoring.dashboards.annotations) | nindent 2 }}
data:
  {{- range $path, $_ := .Files.Glob "observability/dashboards/*.json" }}
  {{ base $path }}: {{ $.Files.Get $path | toJson }}
  {{- end }}
{{- end }}
