{{- /* Helm would never upgrade the files of a folder crds. */}}
{{- if .Values.installDefinitions }}
{{- range $path, $_ := .Files.Glob "definitions/*.yaml" }}
{{ $.Files.Get $path }}
{{- end }}
{{- end }}
