{{- $name := include "kvorum.name" . }}
{{- $labels := include "kvorum.labels" (list . "member") }}
{{- $selector := include "kvorum.selector" (list . "member") }}
{{- $issuesCertificates := include "kvorum.issuesCertificates" . }}
{{- $spread := ternary .Values.spread dict (not .Values.witness) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.replicas }}
  # No member becomes ready until a majority is running, so the pods must start in parallel.
  podManagementPolicy: Parallel
  updateStrategy: { type: {{ .Values.updateStrategy }} }
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    {{- include "kvorum.pod" (list . "member") | nindent 4 }}
      serviceAccountName: {{ include "kvorum.serviceAccount" . }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- if or .Values.affinity $spread.nodes }}
      affinity:
        {{- with .Values.affinity }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if and $spread.nodes (not .Values.affinity.podAntiAffinity) }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- $selector | nindent 18 }}
        {{- end }}
      {{- end }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      {{- else if $spread.zones }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      {{- end }}
      initContainers:
        - name: configure
          {{- include "kvorum.setupContainer" . | nindent 10 }}
            - { name: CHART_SEEDS, valueFrom: { configMapKeyRef: { name: {{ $name }}, key: seeds } } }
          args: [configure]
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: config, mountPath: /etc/kvorum }
            - { name: kubernetes, mountPath: /run/kubernetes, readOnly: true }
            - { name: {{ if $issuesCertificates }}ca{{ else }}secrets{{ end }}, mountPath: /run/kvorum, readOnly: true }
      containers:
        - name: kvorum
          {{- include "kvorum.container" . | nindent 10 }}
            - { name: CHART_SERVICE, value: {{ $name }}.{{ .Release.Namespace }}.svc }
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          args: [start, --config, /etc/kvorum/kvorum.yaml]
          ports:
            - { name: resp, containerPort: 7401 }
            - { name: https, containerPort: 7501 }
            - { name: peer, containerPort: 7601 }
          resources: {{ toJson .Values.resources }}
          startupProbe:
            httpGet: { scheme: HTTPS, port: https, path: /healthz }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /healthz }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
            # A hung process serves no requests, so there is no reason to wait for the preStop hook.
            terminationGracePeriodSeconds: 15
          # With /readyz?for=restart, one unavailable member out of three would remove the other two from the Service.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 2
            # The pod must have left the Service when the member closes its clients' connections (design/requests.md#sick-members).
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [node, /opt/kvorum/kubernetes.mjs, pre-stop]
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: config, mountPath: /etc/kvorum, readOnly: true }
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        {{- include "kvorum.setupVolumes" . | nindent 8 }}
        {{- if $issuesCertificates }}
        - name: ca
          {{- include "kvorum.secrets" (list . "ca.crt" "ca.key") | nindent 10 }}
        - name: secrets
          {{- include "kvorum.secrets" (list . "ca.crt") | nindent 10 }}
        {{- else }}
        - name: secrets
          {{- include "kvorum.secrets" (list . "ca.crt" "tls.crt" "tls.key") | nindent 10 }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.storage.size }} }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- $selector | nindent 6 }}
