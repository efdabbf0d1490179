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
{{- fail "backup.existingSecret has no effect without backup.url; set the URL, or pass the secret in extraEnvFrom; to remove a backup, set backup.url to none" }}
{{- end }}
{{- /* `--reuse-values` also keeps an earlier chart's default, which had no effect without a URL. */}}
{{- if and .backup.url (kindIs "bool" .backup.autoRestore) }}
{{- fail "backup.autoRestore was removed: after the loss of all volumes, the members wait for \"etcdutl recover\", unless extraArgs has --failover; remove the value, and use --reset-then-reuse-values --set backup.autoRestore=null in place of --reuse-values" }}
{{- end }}
{{- if and (hasPrefix "file:" (.backup.url | default "")) (not .extraVolumeMounts) }}
{{- fail "a file:// backup.url needs a volume that all members share; add it to extraVolumes and extraVolumeMounts" }}
{{- end }}
{{- if or (hasKey (.podLabels | default dict) "app") (hasKey (.snapshots.podLabels | default dict) "app") }}
{{- fail "podLabels cannot set \"app\", which selects the members" }}
{{- end }}

{{- $replicas := int .replicas }}
{{- $name := include "holdfast.name" $ }}
{{- $settings := .extraArgs | default list }}
{{- range .extraEnv }}
{{- $settings = append $settings (printf "%v=%v" .name .value) }}
{{- end }}
{{- range $settings }}
{{- if and (gt $replicas 1) (regexMatch "^(--?force-new-cluster|ETCD_FORCE_NEW_CLUSTER)(=(1|t|T|true|True|TRUE))?$" .) }}
{{- fail (printf "--force-new-cluster would make each of the %d pods a cluster of its own; after a lost quorum, run \"kubectl exec -it -n %s %s-0 -- etcdutl recover --data-dir /var/lib/etcd/default\"" $replicas $.Release.Namespace $name) }}
{{- end }}
{{- end }}

{{- /* This upgrade restarts the pods of an earlier chart, whose leader then ignores requests to leave. */ -}}
{{- if and (has $replicas (list 1 2)) (not (include "holdfast.runningPod" $ | contains "$(FOUNDERS)")) }}
{{- if gt (lookup "apps/v1" "StatefulSet" $.Release.Namespace $name | dig "status" "replicas" 0 | int) $replicas }}
{{- fail "upgrade to this chart first, and go below three replicas when that rollout is complete" }}
{{- end }}
{{- end }}
{{- end }}
