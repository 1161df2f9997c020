{{/* How a release is secured cannot be changed in any way and at any time. Renders nothing. */}}
{{- $tls := default dict .Values.tls -}}
{{- $now := include "dnc.secured" . | fromJson -}}
{{- $before := include "dnc.installed" . | fromJson -}}
{{- if eq $now.tls "existing" -}}
{{- range list "meta" "nodes" "router" -}}
{{- if not (get (default dict $tls.secrets) .) -}}
{{- fail (printf "tls.mode is existing, and tls.secrets.%s names no Secret: each role needs one with tls.crt, tls.key and ca.crt" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* What is made by chance would be made anew by each rendering, and no process would know the others any more. */ -}}
{{- $ca := and (eq $now.tls "builtin") (not $tls.existingSecret) -}}
{{- $key := and $now.key (not (default dict .Values.authentication).existingSecret) -}}
{{- if and (or $ca $key) (not (include "dnc.isOnline" .)) -}}
{{- fail "no cluster can be asked here for the CA and the first key that the release has, and new ones with each rendering would end it. Make them once, and name them: tls.existingSecret and authentication.existingSecret (docs/operations/kubernetes.md). For a release that runs in the clear: tls.mode=off and authentication.mode=off. To look at what would be installed: --dry-run=server" -}}
{{- end -}}
{{- if and $before $ca (eq $before.ca $now.ca) (not (lookup "v1" "Secret" .Release.Namespace $now.ca)) -}}
{{- fail (printf "the Secret %s is gone, and with a new CA no process would know the others any more: bring it back, or uninstall the release and install it again; its volumes are kept" $now.ca) -}}
{{- end -}}
{{- $own := or $ca (and (eq $now.tls "cert-manager") (not (default dict $tls.certManager).issuerRef)) -}}
{{- if and $before $own (not (has $before.tls (list "off" $now.tls))) -}}
{{- fail (printf "certificates of the release are %s and would be %s, by another CA: no process would know the others while pods are replaced one by one. Uninstall the release and install it again; its volumes are kept" $before.tls $now.tls) -}}
{{- end -}}
{{- /* The same of Secrets that somebody brings: `ca.crt` of the two must name a CA in common. */ -}}
{{- if and $before (ne $before.tls "off") (ne $now.tls "off") (ne $before.ca $now.ca) -}}
{{- $authorities := list -}}
{{- range list $before.ca $now.ca -}}
{{- $secret := lookup "v1" "Secret" $.Release.Namespace . -}}
{{- $text := get (default dict (default dict $secret).data) "ca.crt" | b64dec -}}
{{- $authorities = append $authorities (regexFindAll "(?s)-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----" $text -1) -}}
{{- end -}}
{{- $known := first $authorities -}}{{- $shared := false -}}
{{- range last $authorities }}{{ if has . $known }}{{ $shared = true }}{{ end }}{{ end -}}
{{- if and $known (last $authorities) (not $shared) -}}
{{- fail (printf "the Secrets %s and %s have no CA in common in ca.crt: no process would know the others while pods are replaced one by one. Change the CA in three steps (docs/security/certificates.md)" $before.ca $now.ca) -}}
{{- end -}}
{{- end -}}
{{- /* Processes that speak TLS alone and others that know none would not find each other while pods are replaced one by one. */ -}}
{{- if and $before (not $now.permitClear) (not $before.permitClear) (ne (eq $before.tls "off") (eq $now.tls "off")) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-meta" (include "dnc.fullname" .)) -}}
{{- if and $running (gt (int $running.spec.replicas) 0) -}}
{{- fail (printf "the release runs %s, and pods are replaced one by one: first upgrade with tls.permitClear=true, then without (docs/operations/kubernetes.md)" (ternary "in the clear" "with TLS" (eq $before.tls "off"))) -}}
{{- end -}}
{{- end -}}
