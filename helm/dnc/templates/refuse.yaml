{{/* What no schema can say: values that do not fit each other. Renders nothing. */}}
{{- $founding := .Values.founding -}}
{{- if gt (int $founding.replication) (int $founding.initialNodes) -}}
{{- fail (printf "founding.replication is %d and founding.initialNodes is %d: each replica of a shard needs its own node. Raise founding.initialNodes or lower founding.replication" (int $founding.replication) (int $founding.initialNodes)) -}}
{{- end -}}
{{- if and .Release.IsInstall (lt (int .Values.nodes.replicas) (int $founding.initialNodes)) -}}
{{- fail (printf "nodes.replicas is %d and founding.initialNodes is %d: too few nodes would join, so the shards would never be assigned. Raise nodes.replicas or lower founding.initialNodes" (int .Values.nodes.replicas) (int $founding.initialNodes)) -}}
{{- end -}}
{{- if lt (int .Values.nodes.replicas) (int $founding.replication) -}}
{{- fail (printf "nodes.replicas is %d and founding.replication is %d: each replica of a shard needs its own node. Set nodes.replicas to at least founding.replication" (int .Values.nodes.replicas) (int $founding.replication)) -}}
{{- end -}}
{{- range $role, $copies := dict "meta" .Values.meta.replicas "nodes" $founding.replication -}}
{{- $may := max 1 (div (sub (int $copies) 1) 2) -}}
{{- $asked := int (index $.Values $role).maxUnavailable -}}
{{- if gt $asked $may -}}
{{- fail (printf "%s.maxUnavailable is %d: with %d replicas, set it to at most %d, or evictions could break the quorum" $role $asked (int $copies) (int $may)) -}}
{{- end -}}
{{- end -}}
{{- $scaling := .Values.router.autoscaling -}}
{{- if and $scaling.enabled (gt (int $scaling.minReplicas) (int $scaling.maxReplicas)) -}}
{{- fail (printf "router.autoscaling.minReplicas is %d, but must not exceed maxReplicas (%d)" (int $scaling.minReplicas) (int $scaling.maxReplicas)) -}}
{{- end -}}
{{- if and .Values.secretKey.value .Values.secretKey.existingSecret -}}
{{- fail "secretKey.value and secretKey.existingSecret are both set: set only one" -}}
{{- end -}}
{{- if le (int .Values.router.terminationGracePeriodSeconds) (add (int .Values.router.drainSeconds) 10) -}}
{{- fail "router.terminationGracePeriodSeconds must be more than router.drainSeconds plus the 10 seconds that a router needs to shut down" -}}
{{- end -}}
{{- /* What the chart sets itself: the same key in an operator's settings would be dropped without a word. */ -}}
{{- $own := dict "meta" (list "id" "data_dir" "listen" "raft_listen" "http_listen" "voters" "shards" "replication" "initial_nodes" "zone") "nodes" (list "data_dir" "listen" "raft_listen" "http_listen" "advertise" "advertise_raft" "zone" "meta") "router" (list "grpc_listen" "http_listen" "metrics_listen" "integrations_listen" "resp_listen" "sip_listen" "sip_tls_listen" "spool_dir" "meta" "nodes" "secret_key_file") -}}
{{- $always := list "log_format" "otlp_endpoint" "insecure" -}}
{{- /* A release may have its certificates and keys by its own settings: as long as no value of the chart is about them. */ -}}
{{- if (default dict .Values.tls).mode }}{{ $always = append $always "tls" }}{{ end -}}
{{- if (default dict .Values.authentication).mode }}{{ $always = append $always "authentication" }}{{ end -}}
{{- range $role, $keys := $own -}}
{{- range $key, $_ := (index $.Values $role).config -}}
{{- if or (has $key $keys) (has $key $always) -}}
{{- fail (printf "%s.config.%s is managed by the chart: remove it from your values" $role $key) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- /* What the gate does not empty would be stopped with all that it holds. */ -}}
{{- $nodes := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-node" (include "dnc.fullname" .)) -}}
{{- if $nodes -}}
{{- $leaving := sub (int $nodes.spec.replicas) (int .Values.nodes.replicas) -}}
{{- if and (gt (int $leaving) 0) (not .Values.upgradeGate.enabled) -}}
{{- fail (printf "%d nodes would be stopped while they still store replicas: set upgradeGate.enabled=true to drain them first" (int $leaving)) -}}
{{- end -}}
{{- if gt (int $leaving) (int .Values.nodes.scaleDownMax) -}}
{{- fail (printf "cannot remove %d nodes in one upgrade: the limit is %d (nodes.scaleDownMax). Scale down in smaller steps" (int $leaving) (int .Values.nodes.scaleDownMax)) -}}
{{- end -}}
{{- end -}}
{{- /* A voter counts until it is removed. Stopped before that, it costs the others a failure that they could bear. */ -}}
{{- $known := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-meta" (include "dnc.fullname" .)) -}}
{{- if $known -}}
{{- $before := int $known.spec.replicas -}}
{{- if and (gt $before (int .Values.meta.replicas)) (not .Values.upgradeGate.enabled) -}}
{{- fail (printf "%d meta voters would be stopped while they still count toward the quorum: set upgradeGate.enabled=true to remove them from the group first" (sub $before (int .Values.meta.replicas))) -}}
{{- end -}}
{{- /* None at all: it was stopped as a whole, for an upgrade from the first release. */ -}}
{{- if and (gt $before 0) (lt $before (int .Values.meta.replicas)) (gt (int .Values.meta.maxUnavailable) (max 1 (div (sub $before 1) 2))) -}}
{{- fail (printf "meta.maxUnavailable is %d, but the group has only %d voters until the new ones are added, so evictions could break the quorum: raise it in a later upgrade" (int .Values.meta.maxUnavailable) $before) -}}
{{- end -}}
{{- end -}}
