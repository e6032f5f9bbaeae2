{{/*
The Secrets and ConfigMaps that a pod reads may be ordinary objects of the same release, which are
created only after the check. This makes the check's references to them optional, so that its pod starts.

The argument is a dict with the pod's "env" and "volumes". The template changes both in place, and adds
"inputs": one {source, volume} for each reference that was required. Such a volume has no file
while its source is missing.
*/}}
{{- define "klamm.makeInputsOptional" -}}
{{- $references := list -}}
{{- range .env -}}
{{- with (.valueFrom).secretKeyRef }}{{ $references = append $references (list "Secret" .) }}{{ end -}}
{{- with (.valueFrom).configMapKeyRef }}{{ $references = append $references (list "ConfigMap" .) }}{{ end -}}
{{- end -}}
{{- range $volume := .volumes -}}
{{- range append (default list ($volume.projected).sources) $volume -}}
{{- with .secret }}{{ $references = append $references (list "Secret" .) }}{{ end -}}
{{- with .configMap }}{{ $references = append $references (list "ConfigMap" .) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $inputs := list -}}
{{- range $references -}}
{{- $kind := first . -}}
{{- $reference := last . -}}
{{- if not $reference.optional -}}
{{- $_ := set $reference "optional" true -}}
{{- $name := default $reference.name $reference.secretName -}}
{{- $keys := list -}}
{{- with $reference.key }}{{ $keys = list . }}{{ end -}}
{{- range $reference.items }}{{ $keys = append $keys .key }}{{ end -}}
{{- range $key := default (list "") $keys -}}
{{- $source := printf "the %s %s" $kind $name -}}
{{- $projection := dict "name" $name "optional" true -}}
{{- if $key -}}
{{- $source = printf "the key %s of %s" $key $source -}}
{{- $_ := set $projection "items" (list (dict "key" $key "path" "value")) -}}
{{- end -}}
{{- $volume := dict "name" (printf "klamm-input-%d" (len $inputs)) "projected" (dict "sources" (list (dict (untitle $kind) $projection))) -}}
{{- $inputs = append $inputs (dict "source" $source "volume" $volume) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "inputs" $inputs -}}
{{- end -}}
