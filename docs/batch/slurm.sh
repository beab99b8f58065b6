#!/usr/bin/env bash
# Runs the fuzzer on eight nodes of a Slurm cluster. Each task runs one shard of the seeds. All tasks write their
# results to one directory, which must be shared by all nodes.
#SBATCH --job-name=gatehouse-fuzz
#SBATCH --array=1-8
#SBATCH --cpus-per-task=2
#SBATCH --mem=4G
#SBATCH --time=01:30:00
set -euo pipefail

seeds=${SEEDS:-1..1000000}
minutes=${MINUTES:-60}
reports=${REPORTS:-$HOME/gatehouse-reports}

exec gatehouse-sim fuzz --seeds "$seeds" --minutes "$minutes" \
  --shard "$SLURM_ARRAY_TASK_ID/$SLURM_ARRAY_TASK_COUNT" --report "$reports"
