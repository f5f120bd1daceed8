{{/*
helm upgrade forgets the release's values when it gets --set or --values, and no flag to reuse them. That must not end anything whose
loss may show only weeks later. These are such values, each with the JSON that turns it off. Their defaults must be null, because that is
how the chart tells a value that was left out from one that was turned off. A map is turned off with false, because Helm merges {} with
the values that it reuses.
*/}}
{{- define "leaderd.guardedValues" -}}
backup.enabled: "false"
certificates.enabled: "false"
certManager: "false"
members: "[]"
prometheusRule.enabled: "false"
serviceMonitor.enabled: "false"
settings: "false"
sharded: '""'
spread: "false"
witness: "false"
workloads: "[]"
{{- end }}

{{/* Prints on, off or unset for the value at .path. A map is on if one of its entries is set. */}}
{{- define "leaderd.valueState" -}}
{{- $value := .values }}
{{- range splitList "." .path }}
  {{- $value = pluck . ($value | default dict) | first }}
{{- end }}
{{- if kindIs "invalid" $value }}unset
{{- else if kindIs "map" $value }}{{ ternary "off" "on" (empty (compact (values $value))) }}
{{- else }}{{ ternary "off" "on" (empty $value) }}
{{- end }}
{{- end }}

{{/* The guarded values that are on, separated by spaces. The config map records them. */}}
{{- define "leaderd.valuesOn" -}}
{{- $on := list }}
{{- range $path, $_ := include "leaderd.guardedValues" . | fromYaml }}
  {{- if eq (include "leaderd.valueState" (dict "values" $.Values "path" $path)) "on" }}
    {{- $on = append $on $path }}
  {{- end }}
{{- end }}
{{- join " " $on }}
{{- end }}

{{/* Refuses an upgrade that leaves out a guarded value that is on. It produces no output. */}}
{{- define "leaderd.checkForgotten" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace .Release.Name }}
{{- $on := dig "metadata" "annotations" "leaderd/values-on" "" $installed | splitList " " }}
{{- /* The chart of release 1.0 recorded nothing, but its files show who renews the certificates. */}}
{{- if dig "data" "admin.json" "" $installed }}
  {{- $on = append $on "certificates.enabled" }}
{{- else if dig "data" (print .Release.Name "-0.yaml") "" $installed | contains (printf "/etc/leaderd/tls/%s-0-ca.pem" .Release.Name) }}
  {{- $on = append $on "certManager" }}
{{- end }}
{{- $lost := list }}
{{- $flags := list }}
{{- range $path, $off := include "leaderd.guardedValues" . | fromYaml }}
  {{- if and (has $path $on) (eq (include "leaderd.valueState" (dict "values" $.Values "path" $path)) "unset") }}
    {{- $lost = append $lost $path }}
    {{- $flags = append $flags (printf "--set-json '%s=%s'" $path $off) }}
  {{- end }}
{{- end }}
{{- if $lost }}
  {{- fail (printf "this upgrade leaves out values that the release uses: %s. To keep them and all other values, add --reset-then-reuse-values. To turn them off, add %s"
    (join ", " $lost) (join " " $flags)) }}
{{- end }}
{{- end }}
