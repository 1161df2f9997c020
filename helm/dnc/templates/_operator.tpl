{{/* Pods that do what an operator would type: the gate of upgrades, the test. `access` is what `dnc.secured` says of the routers that they
ask: the gate asks those that are there before the upgrade. */}}

{{/* Takes (list root access). */}}
{{- define "dnc.operatorPod" -}}
{{- $root := index . 0 -}}{{- $access := index . 1 -}}
restartPolicy: Never
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml $root.Values.podSecurityContext | nindent 2 }}
{{- with $root.Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $root.Values.router.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $root.Values.router.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if or $access.ca $access.key }}
volumes:
{{- with $access.ca }}
- name: dnc-tls
  secret: {secretName: {{ . }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
{{- with $access.key }}
- name: dnc-admin-key
  secret: {secretName: {{ . }}, items: [{key: admin-key, path: admin-key}]}
{{- end }}
{{- end }}
{{- end -}}

{{/* Takes (list root access). */}}
{{- define "dnc.operatorContainer" -}}
{{- $root := index . 0 -}}{{- $access := index . 1 -}}
{{ include "dnc.container" (list $root) }}
env:
{{ include "dnc.callerEnv" (list $access (printf "%s:%v" (include "dnc.fullname" $root) $root.Values.service.grpcPort)) }}
{{- if or $access.ca $access.key }}
volumeMounts:
{{- if $access.ca }}
- {name: dnc-tls, mountPath: /etc/dnc-tls, readOnly: true}
{{- end }}
{{- if $access.key }}
- {name: dnc-admin-key, mountPath: /etc/dnc-admin-key, readOnly: true}
{{- end }}
{{- end }}
resources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}
{{- end -}}

{{/* How `dnc` finds the routers, and what it shows them. Takes (list access address). */}}
{{- define "dnc.callerEnv" -}}
{{- $access := index . 0 -}}
- name: DNC_ROUTER
  value: {{ ternary "https" "http" (ne $access.ca "") }}://{{ index . 1 }}
{{- /* A Service takes a moment to follow its pods. */}}
- name: DNC_CONNECT_LIMIT
  value: "10"
{{- if $access.ca }}
- name: DNC_CA
  value: /etc/dnc-tls/ca.crt
{{- end }}
{{- if $access.key }}
- name: DNC_KEY_FILE
  value: /etc/dnc-admin-key/admin-key
{{- end }}
{{- end -}}
