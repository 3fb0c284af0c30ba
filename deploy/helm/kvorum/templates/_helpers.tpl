{{/* The name prefix of all objects and members. The length limit allows for the suffixes that Kubernetes appends. */}}
{{- define "kvorum.name" -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$" .Release.Name) -}}
{{- fail "the release name must start with a letter and contain at most 40 lowercase letters, digits or dashes" -}}
{{- end -}}
{{- .Release.Name -}}
{{- end -}}

{{/* The cluster name. Members are named after their release, so each release in a cluster needs a unique name. */}}
{{- define "kvorum.cluster" -}}
{{- with .Values.join -}}
  {{- $region := $.Values.config.region -}}
  {{- if ne $.Release.Name (printf "%s-%s" . $region) -}}
    {{- fail (printf "a release that joins %s as region %s must be named %s-%s; check config.region and the release name" . $region . $region) -}}
  {{- end -}}
  {{- if not $.Values.seeds -}}
    {{- fail "set seeds to client addresses of the cluster that this release joins; see docs/guides/kubernetes-regions.md" -}}
  {{- end -}}
{{- end -}}
{{- .Values.join | default (include "kvorum.name" .) -}}
{{- end -}}

{{/* The DNS domain of the member pods. The DNS search path supplies the Kubernetes cluster domain. */}}
{{- define "kvorum.domain" -}}
{{ include "kvorum.name" . }}-members.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* The comma-separated client addresses of the first three pods. */}}
{{- define "kvorum.servers" -}}
{{- range $i := until 3 -}}
{{ if $i }},{{ end }}{{ include "kvorum.name" $ }}-{{ $i }}.{{ include "kvorum.domain" $ }}:7401
{{- end -}}
{{- end -}}

{{/* The DNS names that a member's certificate must cover, as a JSON array. */}}
{{- define "kvorum.certificateNames" -}}
{{- $names := concat (list "localhost") .Values.tls.extraNames -}}
{{- $namespace := print "." .Release.Namespace -}}
{{- range list "" $namespace (print $namespace ".svc") (print $namespace ".svc." .Values.clusterDomain) -}}
  {{- $names = append $names (print $.Release.Name .) -}}
  {{- if . }}{{ $names = append $names (print "*." $.Release.Name "-members" .) }}{{ end -}}
{{- end -}}
{{- with .Values.domain }}{{ $names = append $names (print "*." .) }}{{ end -}}
{{- toJson $names -}}
{{- end -}}

{{/* Non-empty if the chart issues certificates from its own CA. */}}
{{- define "kvorum.issuesCertificates" -}}
{{- if not (or .Values.tls.secret .Values.tls.issuerRef) }}true{{ end -}}
{{- end -}}

{{/* The Secret that contains ca.crt, along with either ca.key or the shared certificate. */}}
{{- define "kvorum.tlsSecret" -}}
{{- if and .Values.tls.secret .Values.tls.issuerRef -}}
  {{- fail "set either tls.secret or tls.issuerRef, but not both" -}}
{{- else if .Values.tls.issuerRef -}}
  {{- include "kvorum.name" . }}-tls
{{- else -}}
  {{- .Values.tls.secret | default (print (include "kvorum.cluster" .) "-ca") -}}
{{- end -}}
{{- end -}}

{{- define "kvorum.passwordSecret" -}}
{{- .Values.passwordSecret | default (print (include "kvorum.cluster" .) "-password") -}}
{{- end -}}

{{- define "kvorum.serviceAccount" -}}
{{- .Values.serviceAccount.name | default (ternary .Release.Name "default" .Values.serviceAccount.create) -}}
{{- end -}}

{{/* The next three templates take a list of the root context and the component name. */}}
{{- define "kvorum.selector" -}}
app.kubernetes.io/name: kvorum
app.kubernetes.io/instance: {{ include "kvorum.name" (first .) | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{- define "kvorum.labels" -}}
{{- $root := first . -}}
{{- $standard := dict "app.kubernetes.io/managed-by" $root.Release.Service "app.kubernetes.io/version" $root.Chart.AppVersion -}}
{{- merge (include "kvorum.selector" . | fromYaml) $standard $root.Values.commonLabels | toYaml -}}
{{- end -}}

{{/* The beginning of every pod template. It ends inside `spec`, so that the caller can add containers and volumes. */}}
{{- define "kvorum.pod" -}}
{{- $values := (first .).Values -}}
{{- $cluster := dict "kvorum/cluster" (include "kvorum.cluster" (first .)) -}}
metadata:
  labels: {{- merge (include "kvorum.selector" . | fromYaml) $cluster $values.podLabels $values.commonLabels | toYaml | nindent 4 }}
  {{- $default := ternary (dict "kubectl.kubernetes.io/default-container" "kvorum") dict (eq (last .) "member") }}
  annotations: {{ merge $default $values.podAnnotations | toJson }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {{ toJson $values.podSecurityContext }}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
  {{- with get $values $key }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
{{- end -}}

{{/* The fields that all containers share. `env` comes last, so that the caller can append to it. */}}
{{- define "kvorum.container" -}}
image: "{{ required "set image.repository; docs/guides/containers.md explains how to build and push the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext: {{ toJson .Values.securityContext }}
env:
  - { name: KVORUM_SERVER, value: {{ include "kvorum.servers" . | quote }} }
  - { name: KVORUM_CA, value: /run/kvorum/ca.crt }
  - { name: KVORUM_PASSWORD_FILE, value: /run/kvorum/password }
  - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
{{- end -}}

{{/* The same fields for a container that generates the configuration and calls the Kubernetes API. */}}
{{- define "kvorum.setupContainer" -}}
command: [node, /opt/kvorum/kubernetes.mjs]
{{ include "kvorum.container" . }}
  - { name: POD_NAMESPACE, value: {{ quote .Release.Namespace }} }
  - { name: NODE_EXTRA_CA_CERTS, value: /run/kubernetes/ca.crt }
  - { name: CHART_RELEASE, value: {{ include "kvorum.release" . | quote }} }
{{- end -}}

{{- define "kvorum.setupVolumes" -}}
- { name: config, emptyDir: { medium: Memory, sizeLimit: 8Mi } }
- name: kubernetes
  projected:
    sources:
      - serviceAccountToken: { path: token }
      - configMap: { name: kube-root-ca.crt }
{{- end -}}

{{/* A volume source with the password and TLS files. Takes a list of the root context and the TLS file names. */}}
{{- define "kvorum.secrets" -}}
projected:
  defaultMode: 288 # 0440
  sources:
    - secret:
        name: {{ include "kvorum.passwordSecret" (first .) | quote }}
        items: [{ key: password, path: password }]
    - secret:
        name: {{ include "kvorum.tlsSecret" (first .) | quote }}
        items:
          {{- range rest . }}
          - { key: {{ . }}, path: {{ . }} }
          {{- end }}
{{- end -}}
