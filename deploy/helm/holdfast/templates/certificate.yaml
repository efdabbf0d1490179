{{- with .Values.tls.certManager }}
{{- if .issuerRef }}
{{- $name := include "holdfast.name" $ }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  {{- include "holdfast.metadata" (list $ "") | nindent 2 }}
spec:
  secretName: {{ include "holdfast.tlsSecret" $ }}
  issuerRef: {{- toYaml .issuerRef | nindent 4 }}
  # The snapshot job's user.
  commonName: root
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  dnsNames:
    - "*.{{ $name }}.{{ $.Release.Namespace }}.svc"
    - "*.{{ $name }}.{{ $.Release.Namespace }}.svc.{{ .clusterDomain }}"
    - {{ $name }}-client
    - {{ $name }}-client.{{ $.Release.Namespace }}
    - {{ $name }}-client.{{ $.Release.Namespace }}.svc
    - {{ $name }}-client.{{ $.Release.Namespace }}.svc.{{ .clusterDomain }}
{{- end }}
{{- end }}
