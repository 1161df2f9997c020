{{/* Pods of roles of this release, as peers of a rule. */}}
{{- define "dnc.peers" -}}
{{- $root := index . 0 -}}
{{- range rest . }}
- podSelector:
    matchLabels:
      {{- include "dnc.selector" (list $root .) | nindent 6 }}
{{- end }}
{{- end -}}
{{- if .Values.networkPolicy.enabled -}}
{{- $monitoring := .Values.networkPolicy.monitoring -}}
{{- range $role, $ports := dict "meta" (dict "grpc" 7410 "raft" 7411 "http" 7481) "node" (dict "grpc" 7420 "raft" 7421 "http" 7482) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "dnc.metadata" (list $ $role (printf "%s-%s" (include "dnc.fullname" $) $role)) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "dnc.selector" (list $ $role) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - from:
    {{- include "dnc.peers" (list $ "meta" "node" "router" "operator") | nindent 4 }}
    ports:
    - {port: {{ $ports.grpc }}, protocol: TCP}
  - from:
    {{- include "dnc.peers" (list $ $role) | nindent 4 }}
    ports:
    - {port: {{ $ports.raft }}, protocol: TCP}
  - ports:
    - {port: {{ $ports.http }}, protocol: TCP}
    {{- with $monitoring }}
    from:
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
{{- end }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "dnc.metadata" (list . "router" (printf "%s-router" (include "dnc.fullname" .))) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "dnc.selector" (list . "router") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  - ports:
    - {port: 7400, protocol: TCP}
    - {port: 7480, protocol: TCP}
    {{- with .Values.networkPolicy.callers }}
    from:
    {{- toYaml . | nindent 4 }}
    {{- include "dnc.peers" (list $ "operator") | nindent 4 }}
    {{- end }}
  {{- with include "dnc.listeners" . | fromJsonArray }}
  - ports:
    {{- range . }}
    - {port: {{ .port }}, protocol: TCP}
    {{- if .udp }}
    - {port: {{ .port }}, protocol: UDP}
    {{- end }}
    {{- end }}
    {{- with or $.Values.networkPolicy.switches $.Values.networkPolicy.callers }}
    from:
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  - ports:
    - {port: 7483, protocol: TCP}
    {{- /* Where nobody needs a key, metrics have been read at the callers' port. */}}
    {{- if eq (include "dnc.secured" . | fromJson).authentication "off" }}
    - {port: 7480, protocol: TCP}
    {{- end }}
    {{- with $monitoring }}
    from:
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
