{{- $name := include "kvorum.name" . }}
{{- $labels := include "kvorum.labels" (list . "member") }}
# One address for clients, which leads to the members that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "kvorum.labels" (list . "clients") | nindent 4 }}
spec:
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: resp, port: 7401 }
    - { name: https, port: 7501 }
---
# A DNS name for each member. Members must find each other before they can be ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  labels: {{- $labels | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $labels | nindent 4 }}
  ports:
    - { name: resp, port: 7401 }
    - { name: https, port: 7501 }
    - { name: peer, port: 7601 }
