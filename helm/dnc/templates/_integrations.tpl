{{/* The listeners for dialers, switches and proxies. With --reuse-values, an older release has no .Values.integrations. */}}

{{/* The listeners that are on, as a JSON array: the port's name and number, the router's setting, and the suffix of the Service. */}}
{{- define "dnc.listeners" -}}
{{- $values := default dict .Values.integrations -}}
{{- $on := list -}}
{{- if $values.http }}{{ $on = append $on (dict "name" "integrations" "port" 7484 "setting" "integrations_listen" "service" "integrations") }}{{ end -}}
{{- if $values.resp }}{{ $on = append $on (dict "name" "resp" "port" 6379 "setting" "resp_listen" "service" "integrations") }}{{ end -}}
{{- if $values.sip }}{{ $on = append $on (dict "name" "sip" "port" 5060 "setting" "sip_listen" "service" "sip" "udp" true) }}{{ end -}}
{{- if $values.sipTls }}{{ $on = append $on (dict "name" "sip-tls" "port" 5061 "setting" "sip_tls_listen" "service" "sip") }}{{ end -}}
{{- toJson $on -}}
{{- end -}}

{{/* The Secrets that SIP needs, as JSON, by the name of their volume and of their directory in /etc. */}}
{{- define "dnc.sipSecrets" -}}
{{- $values := default dict .Values.integrations -}}
{{- $secrets := dict -}}
{{- with $values.sipKeysSecret }}{{ $_ := set $secrets "dnc-sip-keys" . }}{{ end -}}
{{- with $values.sipTlsSecret }}{{ $_ := set $secrets "dnc-sip-tls" . }}{{ end -}}
{{- toJson $secrets -}}
{{- end -}}
