{{- with .Values.backup }}
{{- if .to }}
{{- if and (hasPrefix "/" .to) (not .claim) }}
  {{- fail "backup.to is a directory, so set backup.claim to the PersistentVolumeClaim that contains it" }}
{{- end }}
{{- $labels := include "kvorum.labels" (list $ "backup") }}
{{- $user := print (include "kvorum.name" $) "-backup" }}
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
      # Only this container gets the administrator's password. It gives the backup a user of its own, with a new password for each pod.
      initContainers:
        - name: user
          {{- include "kvorum.container" $ | nindent 10 }}
          args: [user, set, {{ $user }}, --role, backup, --new-password-file, /run/kvorum-user/password]
          resources: {{ toJson .resources }}
          volumeMounts:
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
            - { name: user, mountPath: /run/kvorum-user }
      containers:
        - name: backup
          {{- include "kvorum.container" $ | replace "/run/kvorum/password" "/run/kvorum-user/password" | nindent 10 }}
            - { name: KVORUM_USER, value: {{ $user }} }
          {{- if .keySecret }}
            - { name: KVORUM_IDENTITY, value: /run/kvorum-key/backup.key }
          {{- end }}
          {{- with .envSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          args: {{ concat (list "backup" "run" "--to" .to) .args | toJson }}
          resources: {{ toJson .resources }}
          volumeMounts:
            - { name: ca, mountPath: /run/kvorum, readOnly: true }
            - { name: user, mountPath: /run/kvorum-user, readOnly: true }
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
        - name: ca
          secret: { secretName: {{ include "kvorum.tlsSecret" $ | quote }}, items: [{ key: ca.crt, path: ca.crt }] }
        - { name: user, emptyDir: { medium: Memory, sizeLimit: 1Mi } }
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
