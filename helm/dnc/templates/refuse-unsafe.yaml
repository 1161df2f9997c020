{{/* How a release is secured cannot be changed in any way and at any time. Renders nothing. */}}
{{- $tls := default dict .Values.tls -}}
{{- $now := include "dnc.secured" . | fromJson -}}
{{- $before := include "dnc.installed" . | fromJson -}}
{{- if eq $now.tls "existing" -}}
{{- range list "meta" "nodes" "router" -}}
{{- if not (get (default dict $tls.secrets) .) -}}
{{- fail (printf "tls.mode is existing, but tls.secrets.%s is not set: each role needs a Secret with tls.crt, tls.key and ca.crt" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* What is made by chance would be made anew by each rendering, and no process would know the others any more. */ -}}
{{- $ca := and (eq $now.tls "builtin") (not $tls.existingSecret) -}}
{{- $key := and $now.key (not (default dict .Values.authentication).existingSecret) -}}
{{- if and (or $ca $key) (not (include "dnc.isOnline" .)) -}}
{{- fail "cannot look up the release's CA and admin key without a connection to Kubernetes, and generating new ones on every render would break the release. Create the Secrets once, and set tls.existingSecret and authentication.existingSecret (docs/operations/kubernetes.md). For a plaintext release, set tls.mode=off and authentication.mode=off. To preview an install, use --dry-run=server" -}}
{{- end -}}
{{- if and $before $ca (eq $before.ca $now.ca) (not (lookup "v1" "Secret" .Release.Namespace $now.ca)) -}}
{{- fail (printf "the Secret %s is missing, and with a new CA the pods would not trust each other: restore the Secret, or uninstall and reinstall the release (its volumes are kept)" $now.ca) -}}
{{- end -}}
{{- $own := or $ca (and (eq $now.tls "cert-manager") (not (default dict $tls.certManager).issuerRef)) -}}
{{- if and $before $own (not (has $before.tls (list "off" $now.tls))) -}}
{{- fail (printf "cannot change tls.mode from %s to %s, which uses a different CA: old and new pods would not trust each other during the rolling update. Uninstall and reinstall the release (its volumes are kept)" $before.tls $now.tls) -}}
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
{{- fail (printf "the Secrets %s and %s have no CA in common in ca.crt: old and new pods would not trust each other during the rolling update. Rotate the CA in three steps (docs/security/certificates.md)" $before.ca $now.ca) -}}
{{- end -}}
{{- end -}}
{{- /* Processes that speak TLS alone and others that know none would not find each other while pods are replaced one by one. */ -}}
{{- if and $before (not $now.permitClear) (not $before.permitClear) (ne (eq $before.tls "off") (eq $now.tls "off")) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-meta" (include "dnc.fullname" .)) -}}
{{- if and $running (gt (int $running.spec.replicas) 0) -}}
{{- fail (printf "the release runs %s, so old and new pods could not connect during the rolling update: first upgrade with tls.permitClear=true, then with tls.permitClear=false (docs/operations/kubernetes.md)" (ternary "without TLS" "with TLS" (eq $before.tls "off"))) -}}
{{- end -}}
{{- end -}}
