# Runs the fuzzer in eight pods. Each pod runs one shard of the seeds. All pods write their results to the volume of the
# claim `gatehouse-reports`, which must allow multiple writers. Replace the image with one of yours that contains the
# `gatehouse-sim` binary.
apiVersion: batch/v1
kind: Job
metadata:
  name: gatehouse-fuzz
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  # Do not retry: a pod fails when it finds a bug, and a retry would find the same bug.
  backoffLimitPerIndex: 0
  maxFailedIndexes: 8
  # Fails the job if its pods never start. Keep this well above MINUTES.
  activeDeadlineSeconds: 7200
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: fuzz
          image: registry.invalid/gatehouse-sim
          resources:
            requests: { cpu: "2", memory: 4Gi }
          env:
            - { name: SHARES, value: "8" }
            # If empty, the seeds follow from the date (UTC). All pods must then start on the same day.
            - { name: SEEDS, value: "" }
            - { name: MINUTES, value: "60" }
            - { name: REPORTS, value: "/reports" }
          command:
            - sh
            - -c
            - |
              first=$(($(date -u +%s) / 86400 * 1000000 + 1))
              exec gatehouse-sim fuzz --seeds "${SEEDS:-$first..$((first + 999999))}" --minutes "$MINUTES" \
                --shard "$((JOB_COMPLETION_INDEX + 1))/$SHARES" --report "$REPORTS"
          volumeMounts:
            - { name: reports, mountPath: /reports }
      volumes:
        - name: reports
          persistentVolumeClaim:
            claimName: gatehouse-reports
