#!/usr/bin/env bash
# Runs the fuzzer on eight nodes of a Slurm cluster. Each task runs one shard of the seeds. All tasks write their
# results to one directory, which must be shared by all nodes.
#SBATCH --job-name=gatehouse-fuzz
#SBATCH --array=1-8
#SBATCH --cpus-per-task=2
#SBATCH --mem=4G
#SBATCH --time=01:30:00
set -euo pipefail

# The seeds follow from the day on which the job was submitted, so they are new every day and the same for all tasks.
if [ -z "${SEEDS:-}" ]; then
  submitted=$(SLURM_TIME_FORMAT=%s squeue --noheader --jobs "${SLURM_JOB_ID:-}" --format %V | sed -n 1p) || true
  first=$((${submitted:-$(date -u +%s)} / 86400 * 1000000 + 1))
fi
seeds=${SEEDS:-$first..$((first + 999999))}
minutes=${MINUTES:-60}
reports=${REPORTS:-$HOME/gatehouse-reports}

exec gatehouse-sim fuzz --seeds "$seeds" --minutes "$minutes" \
  --shard "$SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT" --report "$reports"
