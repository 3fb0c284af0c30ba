{{- with .Values.backup }}
{{- if .to }}
{{- if and (hasPrefix "/" .to) (not .claim) }}
  {{- fail "backup.to is a directory, so set backup.claim to the PersistentVolumeClaim that contains it" }}
{{- end }}
{{- $labels := include "kvorum.labels" (list $ "backup") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "kvorum.name" $ }}-backup
  labels: {{- $labels | nindent 4 }}
spec:
  replicas: 1
  # Only one process may write to an archive at a time.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "kvorum.selector" (list $ "backup") | nindent 6 }}
  template:
    {{- include "kvorum.pod" (list $ "backup") | nindent 4 }}
      serviceAccountName: {{ include "kvorum.serviceAccount" $ }}
      containers:
        - name: backup
          {{- include "kvorum.container" $ | nindent 10 }}
          {{- if .keySecret }}
            - { name: KVORUM_IDENTITY, value: /run/kvorum-key/backup.key }
          {{- end }}
          {{- with .envSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          args: {{ concat (list "backup" "run" "--to" .to) .args | toJson }}
          resources: {{ toJson .resources }}
          volumeMounts:
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            {{- if .keySecret }}
            - { name: key, mountPath: /run/kvorum-key, readOnly: true }
            {{- end }}
            {{- if .claim }}
            - { name: archive, mountPath: /backup }
            {{- end }}
      volumes:
        - name: secrets
          {{- include "kvorum.secrets" (list $ "ca.crt") | nindent 10 }}
        # Scratch space for restores and restore tests.
        - { name: tmp, emptyDir: {} }
        {{- with .keySecret }}
        - { name: key, secret: { secretName: {{ quote . }}, defaultMode: 288 } } # 0440
        {{- end }}
        {{- with .claim }}
        - { name: archive, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
{{- end }}
{{- end }}
