{{- if not (regexMatch "^[a-z][-a-z0-9]{0,39}$" (include "kvstore.name" $)) }}
{{- fail "the name of the release, or fullnameOverride, must begin with a letter, and have at most 40 letters, digits and hyphens" }}
{{- end }}
{{- /* The list follows the replicas, so that one surviving volume prevents a second cluster. */}}
{{- $members := list }}
{{- range until (int .Values.replicas) }}
{{- $members = append $members (printf "%s-%d=%[1]s-%[2]d.%s:7001" (include "kvstore.name" $) . (include "kvstore.domain" $)) }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvstore.name" $ | quote }}
  {{- include "kvstore.metadata" . | nindent 2 }}
data:
  kvstore.json: |
    {
      "cluster_name": "{{ include "kvstore.name" $ }}",
      "bind_address": "{{ include "kvstore.anyAddress" . }}:7001",
      "initial_members": {{ toPrettyJson $members | indent 6 | trim }},
      "apis": [{"plugin": "api-http", "listen": "{{ include "kvstore.anyAddress" . }}:8081"}],
      "transport": {"plugin": "transport-thrift"},
      "auth": {"required": true},
      "membership": {"admit": ["{{ include "kvstore.name" $ }}-?"], "replace_ms": 60000},
      "tls": {
        "ca_file": "/etc/kvstore/tls/ca.crt",
        "cert_file": "/etc/kvstore/tls/tls.crt",
        "key_file": "/etc/kvstore/tls/tls.key",
        "peer_names": ["*.{{ include "kvstore.domain" . }}"],
        "client_names": ["spiffe://{{ include "kvstore.name" $ }}/kvstore/user/*"]
      }
    }
