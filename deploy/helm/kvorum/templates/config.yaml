{{- $name := include "kvorum.name" . }}
{{- /* Members reject a data directory or peer that was initialized with different values, so fail before any pod restarts. */}}
{{- $immutable := dict "join" .Values.join "zones" .Values.zones "config" (merge (include "kvorum.bootstrapConfig" . | fromJson) (pick .Values.config "region" "maxFallbacks")) | toJson }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "immutableValues" $immutable }}
{{- if ne $installed $immutable }}
  {{- fail (printf "some values cannot be changed after installation, so nothing was upgraded; revert %s to %s (policy determines the first two namespaces)" $immutable $installed) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" (list . "member") | nindent 4 }}
data:
  immutableValues: {{ quote $immutable }}
  # The seeds are stored outside the pod template, so that changing them does not restart any pods.
  seeds: {{ join "," .Values.seeds | quote }}
