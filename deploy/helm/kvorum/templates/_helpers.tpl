{{/* The prefix of all objects and members. The limit leaves room for the suffixes that Kubernetes adds. */}}
{{- define "kvorum.name" -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$" .Release.Name) -}}
{{- fail "the release's name must begin with a letter, and have at most 40 letters, digits or dashes" -}}
{{- end -}}
{{- .Release.Name -}}
{{- end -}}

{{/* The name of the cluster. Members are named after their release, so the releases of a cluster need different names. */}}
{{- define "kvorum.cluster" -}}
{{- with .Values.join -}}
  {{- if ne $.Release.Name (printf "%s-%s" . $.Values.region) -}}
    {{- fail (printf "a release that joins %s as the region %s must be called %s-%s; check region and the release's name" . $.Values.region . $.Values.region) -}}
  {{- end -}}
  {{- if not $.Values.seeds -}}
    {{- fail "set seeds to client addresses of the cluster that this release joins; see docs/kubernetes.md" -}}
  {{- end -}}
{{- end -}}
{{- .Values.join | default (include "kvorum.name" .) -}}
{{- end -}}

{{/* The DNS domain of the members' pods within Kubernetes. The pods' search path completes it, whatever the cluster's domain is. */}}
{{- define "kvorum.domain" -}}
{{ include "kvorum.name" . }}-members.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* The client addresses of the first three pods, with commas. */}}
{{- define "kvorum.servers" -}}
{{- range $i := until 3 -}}
{{ if $i }},{{ end }}{{ include "kvorum.name" $ }}-{{ $i }}.{{ include "kvorum.domain" $ }}:7401
{{- end -}}
{{- end -}}

{{- define "kvorum.tlsSecret" -}}
{{- if eq (empty .Values.tls.secret) (empty .Values.tls.issuerRef) -}}
{{- fail "set either tls.secret or tls.issuerRef; see docs/kubernetes.md" -}}
{{- end -}}
{{- .Values.tls.secret | default (printf "%s-tls" (include "kvorum.name" .)) -}}
{{- end -}}

{{/* Takes a list of the root context and the component. */}}
{{- define "kvorum.labels" -}}
app.kubernetes.io/name: kvorum
app.kubernetes.io/instance: {{ include "kvorum.name" (first .) | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* The settings that all pods share. They meet the Pod Security level "restricted". */}}
{{- define "kvorum.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The settings that all containers share. `env` comes last, so that a container can add to it. */}}
{{- define "kvorum.container" -}}
image: "{{ required "set image.repository; docs/containers.md says how to build and push the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  - { name: KVORUM_SERVER, value: {{ include "kvorum.servers" . | quote }} }
  - { name: KVORUM_CA, value: /run/kvorum/ca.crt }
  - { name: KVORUM_PASSWORD_FILE, value: /run/kvorum/password }
{{- end -}}

{{/* The volume with the password and TLS files. Takes a list of the root context and the names of the TLS files. */}}
{{- define "kvorum.secrets" -}}
- name: secrets
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret:
          name: {{ required "set passwordSecret; see docs/kubernetes.md" (first .).Values.passwordSecret | quote }}
          items: [{ key: password, path: password }]
      - secret:
          name: {{ include "kvorum.tlsSecret" (first .) | quote }}
          items:
            {{- range rest . }}
            - { key: {{ . }}, path: {{ . }} }
            {{- end }}
{{- end -}}
