{{- with .Values.backup }}
{{- if .to }}
{{- if and (hasPrefix "/" .to) (not .claim) }}
  {{- fail "backup.to is a directory, so set backup.claim to the PersistentVolumeClaim that contains it" }}
{{- end }}
{{- if gt (int .pods) (int .workers) }}
  {{- fail "backup.pods exceeds backup.workers, which is the total for all pods; every pod needs at least one worker" }}
{{- end }}
{{- range $before := until (int .pods) }}
{{- with $.Values.backup }}
{{- $number := add1 $before }}
{{- $component := ternary "backup" (print "backup-" $number) (eq $number 1) }}
{{- /* Each pod has its own Deployment and user, because a pod that starts replaces its user's password. */}}
{{- $name := print (include "kvorum.name" $) "-" $component }}
{{- $workers := sub (div (mul $number .workers) .pods) (div (mul $before .workers) .pods) }}
{{- $requests := dict "cpu" (printf "%dm" (mul 250 $workers)) "memory" (printf "%dMi" (add 112 (mul 400 $workers))) }}
{{- $resources := merge (deepCopy .resources) (dict "requests" $requests) }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" (list $ $component) | nindent 4 }}
spec:
  replicas: 1
  # A worker must not run twice at the same time.
  strategy: { type: Recreate }
  selector:
    matchLabels: {{- include "kvorum.selector" (list $ $component) | nindent 6 }}
  template:
    {{- include "kvorum.pod" (list $ $component) | nindent 4 }}
      serviceAccountName: {{ include "kvorum.serviceAccount" $ }}
      # Only this container gets the administrator's password. It gives the backup a user of its own, with a new password for each pod.
      initContainers:
        - name: user
          {{- include "kvorum.container" $ | nindent 10 }}
          args: [user, set, {{ $name }}, --role, backup, --new-password-file, /run/kvorum-user/password, --yes]
          resources: {{ toJson $resources }}
          volumeMounts:
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
            - { name: user, mountPath: /run/kvorum-user }
      containers:
        - name: backup
          {{- include "kvorum.container" $ | replace "/run/kvorum/password" "/run/kvorum-user/password" | nindent 10 }}
            - { name: KVORUM_USER, value: {{ $name }} }
          {{- if .keySecret }}
            - { name: KVORUM_IDENTITY, value: /run/kvorum-key/backup.key }
          {{- end }}
          {{- with .envSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          args: {{ concat (list "backup" "run" "--to" .to "--workers" (toString .workers) "--machine" (print $number "/" .pods)) .args | toJson }}
          resources: {{ toJson $resources }}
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
{{- end }}
{{- end }}
