{{- /*
Founds the cluster or adds the region, at the installation only. The Job is no post-install hook: `helm install --wait` runs hooks when the pods are
ready, and they are ready only after this Job.
*/ -}}
{{- if and .Release.IsInstall .Values.found }}
{{- if and .Values.seeds (not .Values.join) }}
  {{- fail "seeds names a running cluster, but this release would found another; set join for a new region, or found: false to install the first region again" }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvorum.name" . }}-init
  labels: {{- include "kvorum.labels" (list . "init") | nindent 4 }}
spec:
  template:
    metadata:
      labels: {{- include "kvorum.labels" (list . "init") | nindent 8 }}
    spec:
      {{- include "kvorum.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: init
          {{- include "kvorum.container" . | nindent 10 }}
          {{- if .Values.join }}
          args: [region, add, {{ quote .Values.region }}, --wait, --server, {{ join "," .Values.seeds | quote }}]
          {{- else }}
          args: [init, --wait-seconds, "600"]
          {{- end }}
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
      volumes:
        {{- include "kvorum.secrets" (list . "ca.crt") | nindent 8 }}
{{- end }}
