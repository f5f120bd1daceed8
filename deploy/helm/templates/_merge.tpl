{{/* The pod template with the value podTemplate merged over it. */}}
{{- define "leaderd.customPod" -}}
{{- $pod := include "leaderd.pod" . | fromYaml }}
{{- include "leaderd.merge" (dict "into" $pod "from" (deepCopy .Values.podTemplate)) }}
{{- range $label, $value := include "leaderd.labels" . | fromYaml }}
  {{- if ne (dig "metadata" "labels" $label "" $pod | toString) $value }}
    {{- fail (printf "podTemplate changes the label %s, which selects the pods; use another label" $label) }}
  {{- end }}
{{- end }}
{{- /* The same values must work in maintenance, where there is no sidecar and nothing to probe. */}}
{{- range $pod.spec.initContainers }}
  {{- if and (eq .name "witness") (not .command) }}
    {{- $_ := set $pod.spec "initContainers" (without $pod.spec.initContainers .) }}
  {{- end }}
{{- end }}
{{- if eq (toString .Values.mode) "maintenance" }}
  {{- range list "startupProbe" "livenessProbe" "readinessProbe" }}
    {{- $_ := unset (first $pod.spec.containers) . }}
  {{- end }}
{{- end }}
{{- toYaml $pod }}
{{- end }}

{{/* Merges the map .from into the map .into. Helm's own functions would replace the list of containers. */}}
{{- define "leaderd.merge" -}}
{{- $keys := dict "containers" "name" "initContainers" "name" "volumes" "name" "env" "name" "ports" "name" "volumeMounts" "mountPath"
  "topologySpreadConstraints" "topologyKey" }}
{{- range $field, $new := .from }}
  {{- $old := get $.into $field }}
  {{- $key := get $keys $field }}
  {{- if kindIs "invalid" $new }}
    {{- $_ := unset $.into $field }}
  {{- else if and (kindIs "map" $old) (kindIs "map" $new) }}
    {{- include "leaderd.merge" (dict "into" $old "from" $new) }}
  {{- else if and $key (kindIs "slice" $old) (kindIs "slice" $new) }}
    {{- $known := dict }}
    {{- range $old }}
      {{- $_ := set $known (get . $key) . }}
    {{- end }}
    {{- range $item := $new }}
      {{- with get $known (get $item $key) }}
        {{- include "leaderd.merge" (dict "into" . "from" $item) }}
      {{- else }}
        {{- $old = append $old $item }}
      {{- end }}
    {{- end }}
    {{- $_ := set $.into $field $old }}
  {{- else }}
    {{- $_ := set $.into $field $new }}
  {{- end }}
{{- end }}
{{- end }}
