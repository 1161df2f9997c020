{{- $ports := dict "grpc" 7420 "raft" 7421 "http" 7482 -}}
{{- $host := include "dnc.host" (list . "node" "$(POD_NAME)") -}}
{{- define "dnc.nodeEnv" -}}
- name: DNC_ADVERTISE
  value: {{ .host }}:7420
- name: DNC_ADVERTISE_RAFT
  value: {{ .host }}:7421
{{ include "dnc.zoneEnv" .zoneLabel }}
{{- end -}}
{{- $env := include "dnc.nodeEnv" (dict "host" $host "zoneLabel" .Values.nodes.zoneLabel) -}}
{{- $of := list . "node" .Values.nodes $ports $env -}}
{{ include "dnc.statefulSet" $of }}
---
{{ include "dnc.headless" $of }}
---
{{ include "dnc.disruptionBudget" $of }}
---
{{ include "dnc.configMap" $of }}
