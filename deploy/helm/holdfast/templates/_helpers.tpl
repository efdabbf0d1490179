{{/* At most 45 characters, because a CronJob's name may have 52. */}}
{{- define "holdfast.name" -}}
{{- $chart := .Chart.Name | lower | replace "_" "-" -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name $chart) (contains $chart .Release.Name) | replace "." "-" -}}
{{- /* A Service's name must begin with a letter. */ -}}
{{- $name = regexReplaceAll "^([0-9])" $name "r${1}" -}}
{{- if gt (len $name) 45 -}}
{{- $name = printf "%s-%s" (trunc 36 $name) (sha256sum $name | trunc 8) -}}
{{- end -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end -}}

{{/* Takes the context and a suffix for the name. */}}
{{- define "holdfast.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "holdfast.name" $root) (last .) | quote }}
namespace: {{ quote $root.Release.Namespace }}
labels:
  {{ include "holdfast.selector" $root }}
{{- end -}}

{{/* A StatefulSet's selector is immutable, and released manifests have this one. */}}
{{- define "holdfast.selector" -}}
app: {{ include "holdfast.name" . | quote }}
{{- end -}}

{{/* Kubernetes would expand $(NAME) and $$ in arguments and variables. */}}
{{- define "holdfast.literal" -}}
{{ replace "$" "$$" . | quote }}
{{- end -}}

{{/* The first three pods. */}}
{{- define "holdfast.founders" -}}
{{- $name := include "holdfast.name" . -}}
{{- range $at := until (.Values.replicas | default 3 | min 3 | int) -}}
{{ if $at }},{{ end }}https://{{ $name }}-{{ $at }}.{{ $name }}.{{ $.Release.Namespace }}.svc:2380
{{- end -}}
{{- end -}}

{{/* The pod specification of the running release, as JSON. Empty without one, and in `helm template`. */}}
{{- define "holdfast.runningPod" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "holdfast.name" .) | dig "spec" "template" "spec" dict | toJson }}
{{- end -}}

{{/*
Empty unless `helm install` finds no volume of an earlier installation. Argo CD renders each sync as
an installation, but without the API server, so that even a list is empty.
*/}}
{{- define "holdfast.isNew" -}}
{{- if .Release.IsInstall -}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" -}}
{{- $isNew := true -}}
{{- range .items -}}
{{- if regexMatch (printf "^data-%s-[0-9]+$" (include "holdfast.name" $)) .metadata.name }}{{ $isNew = false }}{{ end -}}
{{- end -}}
{{- if $isNew }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The scheme in the member list. Unless it is set, a running release keeps the one that its clients follow. */}}
{{- define "holdfast.advertisedScheme" -}}
{{- $isPlain := .Values.clients.advertisePlaintext -}}
{{- if not (kindIs "bool" $isPlain) -}}
{{- $isPlain = include "holdfast.runningPod" . | contains "--advertise-client-urls=http://" -}}
{{- end -}}
{{ if and .Values.clients.plaintext $isPlain }}http{{ else }}https{{ end }}
{{- end -}}

{{/* OpenShift assigns the IDs, and rejects the image's. A release that already runs with them keeps them. */}}
{{- define "holdfast.podSecurityContext" -}}
{{- $context := .Values.podSecurityContext -}}
{{- if and .Values.adaptToOpenShift (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
{{- $running := include "holdfast.runningPod" . | fromJson | dig "securityContext" dict -}}
{{- range $field, $id := $context -}}
{{- if and (eq (toString $id) "65532") (ne (get $running $field | toString) "65532") -}}
{{- $context = omit $context $field -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{ toYaml $context }}
{{- end -}}

{{/* The name of the secret with certificates. Empty with a cluster secret. */}}
{{- define "holdfast.tlsSecret" -}}
{{- if .Values.tls.certManager.issuerRef -}}
{{ include "holdfast.name" . }}-tls
{{- else -}}
{{ .Values.tls.existingSecret }}
{{- end -}}
{{- end -}}

{{/* Empty without a backup. */}}
{{- define "holdfast.backupUrl" -}}
{{ if ne (toString .Values.backup.url) "none" }}{{ .Values.backup.url }}{{ end }}
{{- end -}}

{{- define "holdfast.clusterSecret" -}}
{{ .Values.clusterSecret.existingSecret | default (printf "%s-cluster" (include "holdfast.name" .)) }}
{{- end -}}

{{/* The name of the secret with root's password. Empty without one. */}}
{{- define "holdfast.rootSecret" -}}
{{- if .Values.auth.rootPassword -}}
{{ include "holdfast.name" . }}-root
{{- else -}}
{{ .Values.auth.existingSecret }}
{{- end -}}
{{- end -}}

{{/* The members and the jobs share the definitions below. */}}
{{- define "holdfast.pod" -}}
# A service whose name begins with "etcd" would add ETCD_* variables.
enableServiceLinks: false
securityContext: {{- include "holdfast.podSecurityContext" . | nindent 2 }}
{{- with concat (.Values.image.pullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "map" . }}{{ quote .name }}{{ else }}{{ quote . }}{{ end }}
  {{- end }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ toYaml (dict $field $value) }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "holdfast.container" -}}
{{- with .Values.image -}}
{{- $repository := .repository -}}
{{- with ($.Values.global).imageRegistry -}}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") -}}
{{- end -}}
image: {{ print $repository (empty .digest | ternary ":" "@") (coalesce .digest .tag $.Chart.AppVersion) | quote }}
{{- with .pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- end }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}

{{- define "holdfast.env" -}}
- name: NAMESPACE
  valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
{{- if not (include "holdfast.tlsSecret" .) }}
- name: ETCD_CLUSTER_SECRET
  valueFrom:
    secretKeyRef:
      name: {{ include "holdfast.clusterSecret" . | quote }}
      key: {{ quote .Values.clusterSecret.key }}
{{- end }}
{{- end -}}

{{- define "holdfast.envFrom" -}}
{{- $sources := .Values.extraEnvFrom | default list -}}
{{- with .Values.backup.existingSecret -}}
{{- $sources = prepend $sources (dict "secretRef" (dict "name" .)) -}}
{{- end -}}
{{- with $sources }}{{ toYaml . }}{{ end -}}
{{- end -}}

{{/* Takes the user's annotations. An ordinary sidecar would keep running after the job. */}}
{{- define "holdfast.jobAnnotations" -}}
{{ merge dict (. | default dict) (dict "sidecar.istio.io/nativeSidecar" "true") | toYaml }}
{{- end -}}

{{- define "holdfast.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .Values.storage.className }}
storageClassName: {{ eq . "-" | ternary "" . | quote }}
{{- end }}
resources:
  requests: { storage: {{ .Values.storage.size }} }
{{- end -}}
