{{- $name := include "kvorum.name" . }}
{{- $labels := include "kvorum.labels" (list . "member") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- $labels | nindent 4 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ .Values.replicas }}
  # No member is ready before a majority runs, so pods must not wait for each other to start.
  podManagementPolicy: Parallel
  updateStrategy: { type: {{ .Values.updateStrategy }} }
  selector:
    matchLabels: {{- $labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $labels | nindent 8 }}
      annotations:
        # A change of `config` or `domain` restarts the pods, and a change of `replicas` or `seeds` does not.
        kvorum/config: {{ list .Values.config .Values.domain | toJson | sha256sum | quote }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      {{- include "kvorum.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.stopWaitSeconds }}
      {{- if .Values.spread.nodes }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- $labels | nindent 18 }}
      {{- end }}
      {{- if .Values.spread.zones }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{- $labels | nindent 14 }}
      {{- end }}
      containers:
        - name: kvorum
          {{- include "kvorum.container" . | nindent 10 }}
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
          args: [start, --config, "/etc/kvorum/$(POD_NAME).yaml"]
          ports:
            - { name: resp, containerPort: 7401 }
            - { name: https, containerPort: 7501 }
            - { name: peer, containerPort: 7601 }
          resources:
            requests: { cpu: {{ quote .Values.cpu }}, memory: {{ int .Values.memoryMiB }}Mi }
            limits: { memory: {{ int .Values.memoryMiB }}Mi }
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
            # A process that hangs serves nobody, so it does not get the long wait of preStop.
            terminationGracePeriodSeconds: 15
          # Not /readyz?for=restart: with one member of three down, that would take the other two out of the Service.
          readinessProbe:
            httpGet: { scheme: HTTPS, port: https, path: /readyz }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, 'exec kvorum restart-safe "$POD_NAME" --wait']
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: config, mountPath: /etc/kvorum, readOnly: true }
            - { name: secrets, mountPath: /run/kvorum, readOnly: true }
      volumes:
        - { name: config, configMap: { name: {{ $name }} } }
        {{- include "kvorum.secrets" (list . "ca.crt" "tls.crt" "tls.key") | nindent 8 }}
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
    matchLabels: {{- $labels | nindent 6 }}
