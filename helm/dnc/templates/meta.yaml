{{- $ports := dict "grpc" 7410 "raft" 7411 "http" 7481 -}}
{{/* Which voter a pod is, it knows by its host name: no variable says so. */}}
{{- $of := list . "meta" .Values.meta $ports (include "dnc.zoneEnv" .Values.nodes.zoneLabel) -}}
{{ include "dnc.statefulSet" $of }}
---
{{ include "dnc.headless" $of }}
---
{{ include "dnc.disruptionBudget" $of }}
---
{{ include "dnc.configMap" $of }}
