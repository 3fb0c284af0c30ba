{{- with .Values.backup }}
{{- if .to }}
{{- if and (hasPrefix "/" .to) (not .claim) }}
  {{- fail "backup.to is a directory, so set backup.claim to the volume that holds it" }}
{{- end }}
{{- $labels := include "kvorum.labels" (list $ "backup") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "kvorum.name" $ }}-backup
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: 1
  # An archive has one writer.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
    spec:
      {{- include "kvorum.pod" $ | nindent 6 }}
      containers:
        - name: backup
          {{- include "kvorum.container" $ | nindent 10 }}
          {{- with .envSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          args: {{ concat (list "backup" "run" "--to" .to) .args | toJson }}
          resources: {{ toJson .resources }}
          volumeMounts:
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if .claim }}
            - { name: archive, mountPath: /backup }
            {{- end }}
      volumes:
        {{- include "kvorum.secrets" (list $ "ca.crt") | nindent 8 }}
        # Drills and restores keep the changes that they read here.
        - { name: tmp, emptyDir: {} }
        {{- with .claim }}
        - { name: archive, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
{{- end }}
{{- end }}
