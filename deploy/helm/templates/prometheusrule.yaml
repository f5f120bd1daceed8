{{- $rule := .Values.prometheusRule | default dict }}
{{- if $rule.enabled }}
{{- $selected := $rule.labels | default (.Values.serviceMonitor | default dict).labels | default dict }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ quote .Release.Name }}
  labels: {{ merge dict $selected (include "leaderd.labels" . | fromYaml) | toJson }}
spec:
  {{- .Files.Get "rules.yml" | nindent 2 }}
{{- end }}
