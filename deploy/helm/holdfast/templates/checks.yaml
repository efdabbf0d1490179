{{- /* Rejects combinations of values, with clearer messages than the schema could give. */ -}}
{{- with .Values }}
{{- if gt (list .clusterSecret.existingSecret .tls.existingSecret .tls.certManager.issuerRef | compact | len) 1 }}
{{- fail "set only one of clusterSecret.existingSecret, tls.existingSecret and tls.certManager.issuerRef" }}
{{- end }}
{{- if and .auth.rootPassword .auth.existingSecret }}
{{- fail "set either auth.rootPassword or auth.existingSecret, not both" }}
{{- end }}
{{- if gt (.auth.rootPassword | default "" | len) 72 }}
{{- fail "auth.rootPassword must have at most 72 bytes" }}
{{- end }}
{{- if and .clients.plaintext (not (or .clients.allowAnonymous (include "holdfast.rootSecret" $))) }}
{{- fail "clients.plaintext would open all data to every pod; set auth.rootPassword, auth.existingSecret or clients.allowAnonymous" }}
{{- end }}
{{- if and .backup.existingSecret (not .backup.url) }}
{{- fail "backup.existingSecret has no effect without backup.url; set the URL, or pass the secret in extraEnvFrom" }}
{{- end }}
{{- if and (hasPrefix "file:" (.backup.url | default "")) (not .extraVolumeMounts) }}
{{- fail "a file:// backup.url needs a volume that all members share; add it to extraVolumes and extraVolumeMounts" }}
{{- end }}
{{- if hasKey (.podLabels | default dict) "app" }}
{{- fail "podLabels cannot set \"app\", which selects the members" }}
{{- end }}

{{- /* Fewer founders restart the pods that stay. The others need them in order to leave. */ -}}
{{- $replicas := int .replicas }}
{{- if has $replicas (list 1 2) }}
{{- $name := include "holdfast.name" $ }}
{{- if gt (lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "status" "replicas" 0 | int) $replicas }}
{{- fail (printf "to go below three members, first run \"kubectl scale -n %s statefulset %s --replicas=%d\" and wait until the other pods are gone" $.Release.Namespace $name $replicas) }}
{{- end }}
{{- end }}
{{- end }}
