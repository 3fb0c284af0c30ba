{{/*
The JSON from which kubernetes.mjs generates each pod's kvorum.yaml. It is embedded in the pod template instead of a shared ConfigMap,
so a pod keeps its configuration until the rollout replaces the pod.
*/}}
{{- define "kvorum.release" -}}
{{- $cluster := include "kvorum.cluster" . -}}
{{- $tls := dict "ca" "/run/kvorum/ca.crt" "cert" "/run/kvorum/tls.crt" "key" "/run/kvorum/tls.key" -}}
{{- $release := dict "name" .Release.Name "cluster" $cluster "zones" .Values.zones "certificateNames" nil -}}
{{- if include "kvorum.issuesCertificates" . -}}
  {{- $tls = dict "ca" $tls.ca "dir" "/etc/kvorum" -}}
  {{- $_ := set $release "certificateNames" (include "kvorum.certificateNames" . | fromJsonArray) -}}
{{- end -}}

{{- $managed := dict "cluster" $cluster "dir" "/var/lib/kvorum/data" "passwordFile" "/run/kvorum/password" "listen" (dict "host" "::") "tls" $tls -}}
{{- range concat (keys $managed) (list "members" "self" "join" "insecure") -}}
  {{- if hasKey $.Values.config . }}{{ fail (printf "config.%s is managed by the chart; remove it from your values" .) }}{{ end -}}
{{- end -}}
{{- $config := merge $managed (omit .Values.config "region" "processes" "namespaces" "partitions") -}}

{{- with ((.Values.resources).limits).memory | default ((.Values.resources).requests).memory -}}
  {{- $suffix := regexFind "[A-Za-z]*$" (toString .) -}}
  {{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
  {{- $unit := get $units $suffix | required (printf "resources: %v is not a valid amount of memory; use a value such as 2Gi" .) -}}
  {{- $config = merge $config (dict "memoryBytes" (toString . | trimSuffix $suffix | mulf $unit | int64)) -}}
{{- end -}}

{{- $_ := set $release "domain" (.Values.domain | default (include "kvorum.domain" .)) -}}
{{- $_ = set $release "member" (pick .Values.config "region" "processes") -}}
{{- $_ = set $release "bootstrapConfig" (include "kvorum.bootstrapConfig" . | fromJson) -}}
{{- set $release "config" $config | toJson -}}
{{- end -}}

{{/* The namespace that becomes database 1 if `policy` is set, as JSON. */}}
{{- define "kvorum.secondDatabase" -}}
{{- $isMerge := eq .Values.policy "merge" -}}
{{- dict "name" (ternary "locks" "sessions" $isMerge) "policy" (ternary "strong" "merge" $isMerge) "database" 1 | toJson -}}
{{- end -}}

{{/* The settings with which the first release initializes the cluster, as JSON. */}}
{{- define "kvorum.bootstrapConfig" -}}
{{- $config := pick .Values.config "namespaces" "partitions" -}}
{{- if and .Values.policy (not .Values.join) -}}
  {{- $second := include "kvorum.secondDatabase" . | fromJson -}}
  {{- range $config.namespaces -}}
    {{- if or (has .name (list "default" $second.name)) (eq (int .database) 1) -}}
      {{- fail (printf "policy defines databases 0 and 1 (default and %s); remove %s from config.namespaces" $second.name .name) -}}
    {{- end -}}
  {{- end -}}
  {{- $databases := list (dict "name" "default" "policy" .Values.policy) $second -}}
  {{- $_ := set $config "namespaces" (concat $databases ($config.namespaces | default list)) -}}
{{- end -}}
{{- toJson $config -}}
{{- end -}}
