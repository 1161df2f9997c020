{{/* For cert-manager: a certificate for each role, by an issuer of the operator's, or by one with a CA that is made here. */ -}}
{{- $secured := include "dnc.secured" . | fromJson -}}
{{- if eq $secured.tls "cert-manager" -}}
{{- $name := include "dnc.fullname" . -}}
{{- $of := default dict (default dict .Values.tls).certManager -}}
{{- $issuer := $of.issuerRef -}}
{{- if not $issuer -}}
{{- $issuer = dict "kind" "Issuer" "name" (printf "%s-ca" $name) }}
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "dnc.metadata" (list . "all" (printf "%s-self-signed" $name)) | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "dnc.metadata" (list . "all" (printf "%s-ca" $name)) | nindent 2 }}
spec:
  isCA: true
  commonName: dnc CA of {{ $name }}
  secretName: {{ $name }}-cert-manager-ca
  duration: 87600h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {kind: Issuer, name: {{ $name }}-self-signed}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  {{- include "dnc.metadata" (list . "all" (printf "%s-ca" $name)) | nindent 2 }}
spec:
  ca: {secretName: {{ $name }}-cert-manager-ca}
---
{{- end }}
{{- range $role := list "meta" "node" "router" }}
{{- $hosts := list (include "dnc.host" (list $ $role "*")) -}}
{{- if eq $role "router" }}{{ $hosts = include "dnc.routerHosts" $ | fromJsonArray }}{{ end -}}
{{- $addresses := list "127.0.0.1" -}}
{{- $names := list -}}
{{- range $hosts }}{{ if regexMatch "^[0-9.]+$|:" . }}{{ $addresses = append $addresses . }}{{ else }}{{ $names = append $names . }}{{ end }}{{ end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "dnc.metadata" (list $ $role (printf "%s-%s" $name $role)) | nindent 2 }}
spec:
  secretName: {{ include "dnc.tlsSecret" (list $ $role "cert-manager") }}
  # Valid for all pods of the role.
  uris: ["dnc://{{ $name }}/{{ $role }}/{{ $role }}"]
  dnsNames: {{ toJson $names }}
  ipAddresses: {{ toJson $addresses }}
  usages: [digital signature, server auth, client auth]
  # Pods load a renewed certificate without a restart.
  duration: {{ default "2160h" $of.duration }}
  renewBefore: {{ default "720h" $of.renewBefore }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {{ toJson $issuer }}
---
{{- end }}
{{- end }}
