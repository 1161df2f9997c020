{{- /* The Services of the integrations. They are separate from the API's, so that exposing them to switches does not expose the API. */ -}}
{{- $values := default dict .Values.integrations -}}
{{- $service := default dict $values.service -}}
{{- $type := default "ClusterIP" $service.type -}}

{{- if and $values.sipTls (not $values.sipTlsSecret) -}}
{{- fail "integrations.sipTls needs a certificate: set integrations.sipTlsSecret to a Secret with tls.crt and tls.key" -}}
{{- end -}}
{{- if or $values.sip $values.sipTls -}}
{{- $peers := (default dict .Values.router.config.sip).peers -}}
{{- if not $peers -}}
{{- fail "SIP serves only known peers: list your switches in router.config.sip.peers (docs/integrations/sip.md)" -}}
{{- end -}}
{{- range $name, $peer := $peers -}}
{{- $file := default "" (default dict $peer).key_file -}}
{{- if and (not $file) (eq (include "dnc.secured" $ | fromJson).authentication "required") -}}
{{- fail (printf "router.config.sip.peers.%s needs a key_file, because authentication is required: use integrations.sipKeysSecret" $name) -}}
{{- end -}}
{{- if and (hasPrefix "/etc/dnc-sip-keys/" $file) (not $values.sipKeysSecret) -}}
{{- fail (printf "router.config.sip.peers.%s.key_file is %s, but nothing is mounted there: set integrations.sipKeysSecret" $name $file) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- range $suffix := list "integrations" "sip" }}
{{- $listeners := list }}
{{- range include "dnc.listeners" $ | fromJsonArray }}{{ if eq .service $suffix }}{{ $listeners = append $listeners . }}{{ end }}{{ end }}
{{- if $listeners }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "dnc.metadata" (list $ $suffix (printf "%s-%s" (include "dnc.fullname" $) $suffix) dict (default dict $service.annotations)) | nindent 2 }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  # Preserves the source address, for SIP peers and the network policy.
  externalTrafficPolicy: Local
  {{- end }}
  {{- if and (eq $type "LoadBalancer") $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson $service.loadBalancerSourceRanges }}
  {{- end }}
  selector:
    {{- include "dnc.selector" (list $ "router") | nindent 4 }}
  ports:
  {{- range $listeners }}
  - {name: {{ .name }}, port: {{ .port }}, targetPort: {{ .name }}, protocol: TCP}
  {{- /* The container declares only the TCP port, because a patch merges two ports that have the same number. */}}
  {{- if .udp }}
  - {name: {{ .name }}-udp, port: {{ .port }}, targetPort: {{ .port }}, protocol: UDP}
  {{- end }}
  {{- end }}
{{- end }}
{{- end }}
