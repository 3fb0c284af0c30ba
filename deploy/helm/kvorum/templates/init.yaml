{{- /*
Initializes the cluster or adds the region, on installation only. This Job cannot be a post-install hook: `helm install --wait` runs those
hooks after the pods are ready, and the pods do not become ready until this Job has run.
*/ -}}
{{- if and .Release.IsInstall .Values.bootstrap }}
{{- if and .Values.seeds (not .Values.join) }}
  {{- fail "seeds refers to a running cluster, but this release would initialize a new one; set join to add a region, or bootstrap: false to reinstall the first region" }}
{{- end }}
{{- if and .Values.witness (not .Values.join) }}
  {{- fail "a witness joins a cluster that has two regions; set join and seeds" }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "kvorum.name" . }}-init
  labels: {{- include "kvorum.labels" (list . "init") | nindent 4 }}
spec:
  template:
    {{- include "kvorum.pod" (list . "init") | nindent 4 }}
      serviceAccountName: {{ include "kvorum.serviceAccount" . }}
      restartPolicy: Never
      containers:
        - name: init
          {{- include "kvorum.container" . | nindent 10 }}
          {{- if .Values.join }}
            - { name: CHART_SEEDS, value: {{ join "," .Values.seeds | quote }} }
            {{- $second := include "kvorum.secondDatabase" . | fromJson }}
            - { name: CHART_REGION, value: {{ merge (dict "name" .Values.config.region "second" $second) (pick .Values "policy" "witness") | toJson | quote }} }
          command: [node, /opt/kvorum/kubernetes.mjs]
          args: [add-region]
          {{- else }}
          args: [init, --wait-seconds, "600"]
          {{- end }}
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
      volumes:
        - name: secrets
          {{- include "kvorum.secrets" (list . "ca.crt") | nindent 10 }}
{{- end }}
