{{/* The rules of internal/auth/access, for settings whose types are right. Each template named ...Problem prints what is wrong, or nothing. */}}
{{- define "leaderd.checkAccess" -}}
{{- $grants := dig "access" "grants" list . }}
{{- $issuers := dict }}
{{- range dig "access" "issuers" list . }}
  {{- $name := toString (.name | default "") }}
  {{- if or (hasKey $issuers $name) (not (regexMatch `^[a-z][a-z0-9-]{0,31}$` $name)) }}
    {{- fail (printf "the issuer name %q is invalid or used twice; use 1 to 32 lower-case letters, digits and dashes. serviceAccountTokens takes the name kubernetes" $name) }}
  {{- end }}
  {{- with include "leaderd.issuerProblem" . }}
    {{- fail (printf "the issuer %s: %s" $name .) }}
  {{- end }}
  {{- $_ := set $issuers $name . }}
{{- end }}
{{- if or (gt (len $issuers) 16) (gt (len $grants) 1024) }}
  {{- fail (printf "there are %d issuers and %d grants, with members and workloads; at most 16 and 1024 are allowed" (len $issuers) (len $grants)) }}
{{- end }}
{{- with dig "access" "bearer" dict . }}
  {{- if or (not .jwks) (include "leaderd.issuerProblem" (dict "issuer" "any" "jwks" .jwks "jwksCa" .ca)) }}
    {{- fail "settings.access.bearer.jwks must be a plain https URL, or a file without the setting ca" }}
  {{- end }}
{{- end }}
{{- range $grants }}
  {{- $g := dict "match" (toString (.match | default "")) "member" (toString (.member | default "")) "from" (toString (.from | default ""))
    "roles" (.roles | default list) "scopes" (.scopes | default list) "cluster" (toString $.clusterId) "issuers" $issuers "grants" $grants }}
  {{- $_ := set $g "own" (and (not .from) (regexMatch (printf `^spiffe://%s/(member|client)/([\w.-]+\*?|\*)$` (regexQuoteMeta $g.cluster)) $g.match)) }}
  {{- $problem := or (include "leaderd.matchProblem" $g) (include "leaderd.memberProblem" $g) }}
  {{- range .scopes }}
    {{- $problem = or $problem (include "leaderd.scopeProblem" (ternary . (dict "id" (toString .)) (kindIs "map" .))) }}
  {{- end }}
  {{- with $problem }}
    {{- fail (printf "the grant for %q: %s" $g.match .) }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "leaderd.issuerProblem" -}}
{{- $jwks := toString (.jwks | default "") }}
{{- if .ca }}
  {{- if omit . "name" "ca" }}ca cannot be combined with settings for tokens; use jwksCa for the CA of a URL{{ end }}
{{- else if eq (lower (toString .issuerFromToken)) "true" }}
  {{- if or .issuer .trustDomain (not .jwksTokenFile) (not $jwks) -}}
    issuerFromToken needs jwks and jwksTokenFile, and cannot be combined with issuer or trustDomain
  {{- else }}
    {{- include "leaderd.issuerProblem" (set (omit . "issuerFromToken") "issuer" "any") }}
  {{- end }}
{{- else if not (or .issuer (and .trustDomain $jwks)) -}}
  it is incomplete; set ca for certificates, issuer for tokens, or trustDomain and jwks for JWT-SVIDs
{{- else if not (regexMatch `^[a-z0-9._-]*$` (toString (.trustDomain | default ""))) -}}
  trustDomain is invalid; write the bare name in lower case, such as example.org
{{- else if and (not $jwks) (regexMatch `/\.well-known/openid-configuration/?$` (toString .issuer)) -}}
  issuer is the URL of a discovery document; remove /.well-known/openid-configuration, so that it equals the iss claim of your tokens
{{- else if not $jwks }}
  {{- if not (regexMatch `^(?i)https://[^/@?# ]+(/[^?#]*)?$` (toString .issuer)) }}issuer is not a plain https URL; correct it, or set jwks{{ end }}
{{- else if contains "://" $jwks }}
  {{- if not (regexMatch `^(?i)https://[^/@?# ]+([/?][^#]*)?#?$` $jwks) }}jwks must be a file or a plain https URL{{ end }}
{{- else if or .jwksCa .jwksTokenFile -}}
  jwksCa and jwksTokenFile have no effect when jwks is a file; remove them
{{- end }}
{{- end }}

{{- define "leaderd.matchProblem" -}}
{{- $token := regexMatch `^(sub|group):.` .match }}
{{- $id := and (regexMatch `^spiffe://[a-z0-9._-]+(/([\w.-]+|\*))+$` .match) (not (regexMatch `/\.\.?(/|$)` .match)) }}
{{- if and (or .from $token) (not (hasKey .issuers .from)) -}}
  from must name an entry of settings.access.issuers
{{- else if and .from (ne $token (not (get .issuers .from).ca)) -}}
  its issuer has no such names; use spiffe://, subject: or dns: for certificates, and sub: or group: for tokens
{{- else if or .own (regexMatch `^(subject:[A-Za-z0-9.]+=.+|dns:[a-z0-9_.-]{1,253})$` .match) }}
{{- else if hasPrefix "subject:" .match -}}
  it matches nothing; write the subject as `omnirelay cert show FILE` prints it, such as subject:CN=reports,O=Acme
{{- else if regexMatch `^group:.*\*|[^:/]\*|\*[^:/]` .match -}}
  * cannot stand for a group or for part of a segment; write one entry for each name
{{- else if or (not (or $token $id)) (gt (len .match) 216) -}}
  it matches nothing; write spiffe://DOMAIN/PATH, subject:CN=NAME, dns:NAME, sub:SUBJECT or group:GROUP, in at most 216 bytes
{{- else if and (not .from) (or (hasPrefix (printf "spiffe://%s/" .cluster) .match) (regexMatch `^spiffe://[^/]*/(node|member|client)(/|$)` .match)) -}}
  it matches nothing in this cluster; write spiffe://{{ .cluster }}/member/NAME or .../client/ROLE, or correct clusterId
{{- end }}
{{- end }}

{{- define "leaderd.memberProblem" -}}
{{- $acts := has "mesh.member" .roles }}
{{- $derived := hasSuffix ".*" .member }}
{{- if without .roles "mesh.read" "mesh.operate" "mesh.admin" "mesh.member" -}}
  a role in {{ .roles }} is unknown; use mesh.read, mesh.operate, mesh.admin or mesh.member
{{- else if or (not (or .roles .scopes)) (gt (len .scopes) 64) -}}
  it must have roles or scopes, and at most 64 scopes
{{- else if and .own (hasPrefix (printf "spiffe://%s/member/" .cluster) .match) }}
  {{- if .member }}the certificate names the member; remove member{{ end }}
{{- else if not (or $acts .member .scopes) }}
{{- else if not (and $acts .member) -}}
  a grant for a member needs both the role mesh.member and the setting member
{{- else if hasPrefix "group:" .match -}}
  everyone in the group would become one member; match sub:SUBJECT instead
{{- else if ne $derived (and (not .own) (regexMatch `^(sub|spiffe):.*\*` .match)) -}}
  member must be PREFIX.* for a pattern, and a whole id otherwise
{{- else if not (regexMatch `^[\w.-]{1,128}(\.\*)?$` .member) -}}
  the member {{ quote .member }} is invalid; use 1 to 128 letters, digits, '.', '_' and '-'
{{- else if $derived }}
  {{- include "leaderd.prefixProblem" . }}
{{- end }}
{{- end }}

{{/* A pattern reserves its prefix. Another entry may use it only for the id that the pattern gives to the same name. */}}
{{- define "leaderd.prefixProblem" -}}
{{- $prefix := trimSuffix "*" .member }}
{{- $names := printf "^%s$" (regexQuoteMeta .match | replace `\*` `([^:/]+)`) }}
{{- $parts := list }}
{{- range $i, $_ := splitList "*" .match | rest }}
  {{- $parts = append $parts (printf "${%d}" (add1 $i)) }}
{{- end }}
{{- range .grants }}
  {{- $member := toString (.member | default "") }}
  {{- if hasPrefix $prefix $member }}
    {{- $same := and (eq (toString .match) $.match) (eq $member $.member) }}
    {{- $agrees := and (not (contains "*" $member)) (eq $member (regexReplaceAll $names (toString .match) (print $prefix (join "." $parts)))) }}
    {{- if not (and (eq (toString (.from | default "")) $.from) (or $same $agrees)) }}
      {{- printf "%s could also be the member %s of %v; use a different prefix. " $.member $member .match }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "leaderd.scopeProblem" -}}
{{- $others := or (hasKey . "kind") (hasKey . "namespace") .labels }}
{{- if or (not (or (hasKey . "id") $others)) (and (eq (toString .id) "*") $others) -}}
  each item of scopes needs an id, kind, namespace or labels, and "*" must stand alone
{{- else if not (regexMatch `^[\w.-]{0,63} [\w.-]{0,63}$` (printf "%v %v" (.kind | default "") (.namespace | default ""))) -}}
  a kind or namespace must be 1 to 63 letters, digits, '.', '_' and '-'
{{- else if gt (len (.assigns | default list)) 64 -}}
  assigns may have at most 64 entries
{{- else }}
  {{- range append (.assigns | default list) (.id | default "*") | toStrings }}
    {{- $badShard := and (regexMatch `^shard(/|$)` .) (ne . "shard/*") (ne (len (splitList "/" .)) 3) }}
    {{- if or $badShard (gt (len .) 256) (not (regexMatch `^([\w.-]{1,63}/){0,7}([\w.-]{1,63}|\*)$` .)) }}
      {{- printf "the scope %q is invalid; write an id, or a pattern such as billing/* or shard/orders/*. " . }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
