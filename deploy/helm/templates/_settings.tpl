{{/*
These checks refuse settings that a node would refuse, before a pod gets them. They produce no output. make generate writes their rules,
settings.json, and TestTheChartAndTheNodeRefuseTheSameSettings compares them with the node's.
*/}}
{{- define "leaderd.checkSettings" -}}
{{- include "leaderd.checkValue" (dict "rules" .rules "key" "" "path" "settings" "value" .settings) }}
{{- include "leaderd.checkAccess" .settings }}
{{- $lease := .settings.leaseDuration | default "2s" }}
{{- $window := .settings.maxElectionWindow | default "5s" }}
{{- /* The S3 store derives other defaults. */}}
{{- if and (ne (dig "registry" "store" "" .settings) "s3") (ge (include "leaderd.seconds" $lease | float64) (include "leaderd.seconds" $window | float64)) }}
  {{- fail (printf "settings.maxElectionWindow is %v, but a failover takes longer than leaseDuration, %v; raise it to at least twice the lease" $window $lease) }}
{{- end }}
{{- end }}

{{/* Helm reads off as false. This puts the word back into the intervals of a block of settings, for which it is the only valid one. */}}
{{- define "leaderd.restoreOff" -}}
{{- range $name, $value := .block }}
  {{- $key := print $.key "." $name }}
  {{- if kindIs "map" $value }}
    {{- include "leaderd.restoreOff" (dict "rules" $.rules "key" $key "block" $value) }}
  {{- else if and (kindIs "bool" $value) (not $value) (eq (dig $key "type" "" $.rules) "interval") }}
    {{- $_ := set $.block $name "off" }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A node reads text as it is written. Helm has already turned 00 into 0, 1.10 into 1.1 and no into false, so the chart cannot know it. */}}
{{- define "leaderd.checkText" -}}
{{- if not (kindIs "string" .value) }}
  {{- fail (cat .path "is text, but Helm has read it as" (print (toJson .value) ", which may differ from what you wrote;")
    "put it in quotes, or use --set-string") }}
{{- end }}
{{- end }}

{{/* The seconds of a duration, or nothing if it is invalid. */}}
{{- define "leaderd.seconds" -}}
{{- $text := regexReplaceAll `^(\d{1,4}):([0-5]\d):([0-5]\d(\.\d{1,9})?)$` (toString .) "${1}h${2}m${3}s" }}
{{- if regexMatch `^[-+]?(0|((\d+\.?\d*|\.\d+)(ns|[uµμ]s|ms|s|m|h|d|w))+)$` $text }}
  {{- $units := dict "ns" 1e-9 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 "d" 86400 "w" 604800 }}
  {{- $seconds := 0 }}
  {{- range regexFindAll `[\d.]+[^\d.]+` $text -1 }}
    {{- $number := regexFind `[\d.]+` . }}
    {{- $seconds = addf $seconds (mulf $number (get $units (trimPrefix $number .) | default 1e-6)) }}
  {{- end }}
  {{- mulf $seconds (ternary -1 1 (hasPrefix "-" $text)) }}
{{- end }}
{{- end }}

{{- define "leaderd.checkValue" -}}
{{- $rule := get .rules .key }}
{{- $isMap := kindIs "map" .value }}
{{- $isList := kindIs "slice" .value }}
{{- if not $rule }}
  {{- fail (printf "%s is not a setting; see docs/reference/configuration.md" .path) }}
{{- else if or (kindIs "invalid" .value) (eq (toString .value) "") }}
  {{- fail (printf "%s is empty; set a value, or omit the key" .path) }}
{{- else if and $isMap (eq $rule.type "block") }}
  {{- range $name, $value := .value }}
    {{- include "leaderd.checkValue" (dict "rules" $.rules "key" (print $.key "." $name) "path" (print $.path "." $name) "value" $value) }}
  {{- end }}
{{- else if and $isList (eq $rule.type "list") }}
  {{- range $i, $value := .value }}
    {{- include "leaderd.checkValue" (dict "rules" $.rules "key" (print $.key "[]") "path" (printf "%s[%d]" $.path $i) "value" $value) }}
  {{- end }}
{{- else if and $isMap (eq $rule.type "labels") }}
  {{- range $name, $value := .value }}
    {{- if or (gt (len $.value) 16) (not (regexMatch `^[\w.-]{1,63}$` $name)) (gt (len (toString $value)) 255) }}
      {{- fail (printf "%s.%s is invalid; use at most 16 labels, with names of up to 63 letters, digits, '.', '_' and '-', and values of up to 255 bytes" $.path $name) }}
    {{- else if has $name (list "true" "false") }}
      {{- fail (printf "%s has a label that Helm has read as %s; put a name such as on or n in quotes" $.path $name) }}
    {{- end }}
    {{- include "leaderd.checkText" (dict "path" (print $.path "." $name) "value" $value) }}
  {{- end }}
{{- else if or $isMap $isList (and (has $rule.type (list "block" "list" "labels")) (not $rule.bare)) }}
  {{- fail (printf "%s must be of the type %s; see docs/reference/configuration.md" .path $rule.type) }}
{{- else }}
  {{- if or $rule.bare (and (eq $rule.type "text") (not $rule.of)) }}
    {{- include "leaderd.checkText" . }}
  {{- end }}
  {{- include "leaderd.checkScalar" (dict "rule" $rule "path" .path "text" (ternary .value (toJson .value) (kindIs "string" .value))) }}
{{- end }}
{{- end }}

{{- define "leaderd.checkScalar" -}}
{{- $type := .rule.type }}
{{- if and .rule.of (not (has .text .rule.of)) }}
  {{- fail (printf "%s: %q is unknown; use one of %s" .path .text (join ", " .rule.of)) }}
{{- else if and (eq $type "boolean") (not (has (lower .text) (list "true" "false"))) }}
  {{- fail (printf "%s: %q is not a boolean; use true or false" .path .text) }}
{{- else if and (eq $type "integer") (not (regexMatch `^[-+]?\d+$` .text)) }}
  {{- fail (printf "%s: %q is not an integer; use decimal digits" .path .text) }}
{{- else if and (or (eq $type "duration") (and (eq $type "interval") (ne .text "off"))) (not (include "leaderd.seconds" .text)) }}
  {{- fail (printf "%s: %q is not a valid duration; use a unit, such as 1500ms, 2s or 1d" .path .text) }}
{{- else if and (eq $type "size") (not (regexMatch `^\d{1,18} ?(B|[KMGT]iB)?$` .text)) }}
  {{- fail (printf "%s: %q is not a valid size; use a whole number with KiB, MiB, GiB or TiB, such as 512MiB" .path .text) }}
{{- else if .rule.in }}
  {{- $numbers := list }}
  {{- range append .rule.in .text }}
    {{- if eq $type "size" }}
      {{- $numbers = append $numbers (include "leaderd.bytes" (nospace . | trimSuffix "B") | float64) }}
    {{- else }}
      {{- $numbers = append $numbers (include "leaderd.seconds" . | default . | float64) }}
    {{- end }}
  {{- end }}
  {{- if or (lt (last $numbers) (index $numbers 0)) (gt (last $numbers) (index $numbers 1)) }}
    {{- fail (printf "%s: %s is out of range; use %s" .path .text (join " to " .rule.in)) }}
  {{- end }}
{{- end }}
{{- end }}
