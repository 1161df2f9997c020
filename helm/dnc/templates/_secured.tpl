{{/* How the release is secured: where certificates come from, who needs a key, and which Secrets hold what. Decided here, for all templates. */}}

{{/* As JSON: tls (builtin, cert-manager, existing, off), permitClear, authentication (required, observed, off), ca (the Secret whose
ca.crt callers trust) and key (the Secret with the first admin's key), both empty where there is none. */}}
{{- define "dnc.secured" -}}
{{- /* Kept among the values: many templates ask, and each decision asks the cluster. */ -}}
{{- if not (hasKey .Values "secured") }}{{ $_ := set .Values "secured" (include "dnc.decideSecured" .) }}{{ end -}}
{{- .Values.secured -}}
{{- end -}}

{{- define "dnc.decideSecured" -}}
{{- /* With --reuse-values there are none but those that the release had before, and it may have known neither of these. */ -}}
{{- $tls := default dict .Values.tls -}}
{{- $authentication := default dict .Values.authentication -}}
{{- $before := include "dnc.installed" . | fromJson -}}
{{- $own := or .Values.meta.config.tls .Values.nodes.config.tls .Values.router.config.tls -}}
{{- $asked := or $tls.existingSecret $tls.permitClear -}}
{{- /* `off` without quotes is false in YAML. */ -}}
{{- $mode := ternary "off" $tls.mode (kindIs "bool" $tls.mode) -}}
{{- $who := ternary "off" $authentication.mode (kindIs "bool" $authentication.mode) -}}
{{- if $mode -}}
{{- else if $own }}{{ $mode = "off" -}}
{{- /* What runs in the clear goes on so until somebody says otherwise. */ -}}
{{- else if and $before (or (ne $before.tls "off") (not $asked)) }}{{ $mode = $before.tls -}}
{{- else }}{{ $mode = "builtin" }}{{ end -}}
{{- $who = coalesce $who .Values.router.config.authentication $before.authentication "required" -}}
{{- $key := default (printf "%s-admin-key" (include "dnc.fullname" .)) $authentication.existingSecret -}}
{{- if or (eq $who "off") .Values.router.config.admin_key_file }}{{ $key = "" }}{{ end -}}
{{- $decided := dict "tls" $mode "permitClear" (and (ne $mode "off") (default false $tls.permitClear)) "authentication" $who "key" $key -}}
{{- toJson (set $decided "ca" (include "dnc.tlsSecret" (list . "router" $mode))) -}}
{{- end -}}

{{/* The same of what is installed, which the voters' ConfigMap says: it is there however pods come and go. Nothing for a first install. */}}
{{- define "dnc.installed" -}}
{{- $known := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-meta" (include "dnc.fullname" .)) -}}
{{- if $known -}}
{{- /* The first charts knew no TLS, and left no word. */ -}}
{{- default `{"tls": "off", "permitClear": false, "authentication": "off", "ca": "", "key": ""}` (get (default dict $known.metadata.annotations) "dnc/secured") -}}
{{- else }}{}{{ end -}}
{{- end -}}

{{/* Whether there is a cluster to ask. `helm template` has none: then nothing is ever found, not even an empty list. */}}
{{- define "dnc.isOnline" -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}yes{{ end -}}
{{- end -}}

{{/* The Secret from which a role has what TLS needs. Takes (list root role mode). */}}
{{- define "dnc.tlsSecret" -}}
{{- $root := index . 0 -}}{{- $role := index . 1 -}}{{- $mode := index . 2 -}}
{{- $tls := default dict $root.Values.tls -}}
{{- if eq $mode "builtin" -}}
{{- default (printf "%s-ca" (include "dnc.fullname" $root)) $tls.existingSecret -}}
{{- else if eq $mode "cert-manager" -}}
{{- printf "%s-%s-tls" (include "dnc.fullname" $root) $role -}}
{{- else if eq $mode "existing" -}}
{{- get (default dict $tls.secrets) (ternary "nodes" $role (eq $role "node")) -}}
{{- end -}}
{{- end -}}

{{/* What a role reads of it. Of the built-in CA's, only voters get the key that certificates are made with. Takes (list role mode). */}}
{{- define "dnc.tlsFiles" -}}
{{- $role := index . 0 -}}
{{- if ne (index . 1) "builtin" -}}
{{- toJson (dict "cert" "tls.crt" "key" "tls.key" "ca" "ca.crt") -}}
{{- else if eq $role "meta" -}}
{{- toJson (dict "issuer_cert" "ca.crt" "issuer_key" "ca.key" "join_tokens" "join-tokens" "ca" "ca.crt") -}}
{{- else -}}
{{- toJson (dict "join_token" (printf "%s-token" $role) "ca" "ca.crt") -}}
{{- end -}}
{{- end -}}

{{/* The settings of a role that secure it, JSON. Takes (list root role). */}}
{{- define "dnc.secured.config" -}}
{{- $role := index . 1 -}}
{{- $secured := include "dnc.secured" (index . 0) | fromJson -}}
{{- $set := dict -}}
{{- if or (eq $secured.tls "off") (and (eq $role "router") (eq $secured.authentication "off")) -}}
{{- $_ := set $set "insecure" true -}}
{{- end -}}
{{- if ne $secured.tls "off" -}}
{{- $tls := dict -}}
{{- range $setting, $file := include "dnc.tlsFiles" (list $role $secured.tls) | fromJson }}{{ $_ := set $tls $setting (printf "/etc/dnc-tls/%s" $file) }}{{ end -}}
{{- if $secured.permitClear }}{{ $_ := set $tls "mode" "permitted" }}{{ end -}}
{{- $_ := set $set "tls" $tls -}}
{{- end -}}
{{- if eq $role "router" -}}
{{- $_ := set $set "authentication" $secured.authentication -}}
{{- if $secured.key }}{{ $_ := set $set "admin_key_file" "/etc/dnc-admin-key/admin-key" }}{{ end -}}
{{- end -}}
{{- toJson $set -}}
{{- end -}}

{{/* Mounts and volumes of what secures a pod of a role. Take (list root role). */}}
{{- define "dnc.secured.mounts" -}}
{{- $secured := include "dnc.secured" (index . 0) | fromJson -}}
{{- if ne $secured.tls "off" }}
- {name: dnc-tls, mountPath: /etc/dnc-tls, readOnly: true}
{{- end }}
{{- if and (eq (index . 1) "router") $secured.key }}
- {name: dnc-admin-key, mountPath: /etc/dnc-admin-key, readOnly: true}
{{- end }}
{{- end -}}

{{- define "dnc.secured.volumes" -}}
{{- $root := index . 0 -}}{{- $role := index . 1 -}}
{{- $secured := include "dnc.secured" $root | fromJson -}}
{{- if ne $secured.tls "off" }}
- name: dnc-tls
  secret:
    secretName: {{ include "dnc.tlsSecret" (list $root $role $secured.tls) }}
    items:
    {{- range include "dnc.tlsFiles" (list $role $secured.tls) | fromJson | values | uniq | sortAlpha }}
    - {key: {{ . }}, path: {{ . }}}
    {{- end }}
{{- end }}
{{- if and (eq $role "router") $secured.key }}
- name: dnc-admin-key
  secret: {secretName: {{ $secured.key }}, items: [{key: admin-key, path: admin-key}]}
{{- end }}
{{- end -}}

{{/* Names by which callers reach the routers, JSON: of the Services, of a forwarded port, and the operator's own. */}}
{{- define "dnc.routerHosts" -}}
{{- $hosts := list -}}
{{- $services := list (include "dnc.fullname" .) (printf "%s-router" (include "dnc.fullname" .)) -}}
{{- $integrations := default dict .Values.integrations -}}
{{- if or $integrations.http $integrations.resp }}{{ $services = append $services (printf "%s-integrations" (include "dnc.fullname" .)) }}{{ end -}}
{{- range $service := $services -}}
{{- $inside := printf "%s.%s" $service $.Release.Namespace -}}
{{- $hosts = concat $hosts (list $service $inside (printf "%s.svc" $inside) (printf "%s.svc.%s" $inside $.Values.clusterDomain)) -}}
{{- end -}}
{{- toJson (concat $hosts (list "localhost") (default list (default dict .Values.tls).hosts)) -}}
{{- end -}}
