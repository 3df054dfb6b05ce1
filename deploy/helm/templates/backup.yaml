{{- $name := include "kvorum.fullname" . }}
{{- if .Values.backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  {{- include "kvorum.metadata" (list . dict) | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that hangs would keep all later ones from starting.
      activeDeadlineSeconds: {{ int .Values.backup.deadlineSeconds }}
      template:
        metadata:
          {{- include "kvorum.podMetadata" (list . (print $name "-backup") .Values.jobs) | nindent 10 }}
        spec:
          restartPolicy: Never
          {{- include "kvorum.pod" . | nindent 10 }}
          # The image has no shell, and so no pipe.
          initContainers:
            - name: backup
              image: {{ include "kvorum.image" . }}
              args: [backup, /backup/$(POD)]
              env:
                - name: POD
                  valueFrom: { fieldRef: { fieldPath: metadata.name } }
                - { name: KVORUM_ADMIN, value: "{{ $name }}.{{ .Release.Namespace }}.svc:7380" }
                - { name: KVORUM_TLS_CA, value: /tls/ca.crt }
                - { name: KVORUM_USER, value: {{ quote .Values.backup.user }} }
                - { name: KVORUM_PASSWORD_FILE, value: /secrets/password }
              {{- include "kvorum.container" . | nindent 14 }}
              volumeMounts:
                - { name: scratch, mountPath: /backup, subPath: backup }
                - { name: scratch, mountPath: /tmp, subPath: tmp }
                - { name: tls, mountPath: /tls, readOnly: true }
                - { name: secrets, mountPath: /secrets, readOnly: true }
          containers:
            - name: upload
              image: {{ required "backup.upload.image must name an image that uploads /backup" .Values.backup.upload.image }}
              args: {{ toJson .Values.backup.upload.args }}
              {{- with .Values.backup.upload.envSecret }}
              envFrom: [{ secretRef: { name: {{ . }} } }]
              {{- end }}
              {{- include "kvorum.container" . | nindent 14 }}
              volumeMounts:
                - { name: scratch, mountPath: /backup, subPath: backup, readOnly: true }
                - { name: scratch, mountPath: /tmp, subPath: tmp }
          volumes:
            - name: scratch
              ephemeral:
                volumeClaimTemplate:
                  spec:
                    accessModes: [ReadWriteOnce]
                    {{- with .Values.storage.className }}
                    storageClassName: {{ quote . }}
                    {{- end }}
                    resources:
                      requests: { storage: {{ .Values.backup.scratchSize }} }
            # Without the nodes' key.
            - name: tls
              secret:
                secretName: {{ include "kvorum.tlsSecret" . }}
                items: [{ key: {{ include "kvorum.caKey" . }}, path: ca.crt }]
            - name: secrets
              secret: { secretName: {{ .Values.backup.secret }}, defaultMode: 0440 }
      # Finished pods keep their scratch volumes.
      ttlSecondsAfterFinished: 21600
{{- end }}
