#!/bin/bash
# Starts Ray on the nodes of a Slurm job and runs `vsr repro` with the arguments of this script. Before the time limit, trainings write a
# checkpoint and the job requeues itself. Submit it from the workspace, with the environment of `vsr` active; see README.md.
#SBATCH --job-name=vsr
#SBATCH --ntasks-per-node=1
#SBATCH --cpus-per-task=8
#SBATCH --time=12:00:00
#SBATCH --requeue
#SBATCH --open-mode=append
set -euo pipefail

margin=${VSR_SLURM_MARGIN:-600} # seconds before the limit at which trainings write their checkpoints; they get half of it to do so
end=$(SLURM_TIME_FORMAT=%s squeue --noheader --jobs="$SLURM_JOB_ID" --format=%e)
if ! [[ $end =~ ^[0-9]+$ ]] || ((end - $(date +%s) < 2 * margin)); then
    echo "error: the job needs a time limit of more than twice VSR_SLURM_MARGIN, $margin s: raise --time." >&2
    exit 1
fi
export VSR_SHARED_DISK=${VSR_SHARED_DISK:-1} # 0 copies the clips to each node, which spares a slow shared disk
export VSR_CHECKPOINT_AT=$((end - margin))
if ((${SLURM_GPUS_ON_NODE:-0})); then
    export VSR_GPUS=${VSR_GPUS:-$((SLURM_GPUS_ON_NODE * SLURM_JOB_NUM_NODES))}
fi

# Other jobs may run on the same nodes, so this cluster has its own token, ports and folder.
RAY_AUTH_TOKEN=$(python -c 'import secrets; print(secrets.token_hex(32))')
free_port() { python -c 'import socket; free = socket.socket(); free.bind(("127.0.0.1", 0)); print(free.getsockname()[1])'; }
port=$(free_port)
export RAY_AUTH_MODE=token RAY_AUTH_TOKEN
export RAY_USAGE_STATS_REPORT_URL=http://127.0.0.1:9 # Ray reports even that usage statistics are off
address=$(hostname):$port
node=(--block --disable-usage-stats --num-cpus="$SLURM_CPUS_PER_TASK" --object-store-memory=$((2 << 30)))
node+=(--min-worker-port=0 --max-worker-port=0 --dashboard-agent-listen-port=0)
step=(srun --overlap --ntasks-per-node=1 --cpus-per-task="$SLURM_CPUS_PER_TASK")

"${step[@]}" --nodes=1 --ntasks=1 --nodelist="$SLURMD_NODENAME" ray start --head --port="$port" --include-dashboard=false \
    --ray-client-server-port="$(free_port)" --temp-dir="/tmp/vsr-$SLURM_JOB_ID-${SLURM_RESTART_COUNT:-0}" "${node[@]}" > /dev/null &
if ((others = SLURM_JOB_NUM_NODES - 1)); then
    "${step[@]}" --nodes="$others" --ntasks="$others" --exclude="$SLURMD_NODENAME" ray start --address="$address" "${node[@]}" > /dev/null &
fi
export RAY_ADDRESS=$address

joined='
import logging, os, ray, time
ray.init(logging_level=logging.ERROR)
while sum(node["Alive"] for node in ray.nodes()) < int(os.environ["SLURM_JOB_NUM_NODES"]):
    time.sleep(1)
'
if ! timeout 600 python -c "$joined"; then
    echo "error: Ray did not start on all $SLURM_JOB_NUM_NODES nodes: see the messages above, and check that they reach $address." >&2
    exit 1
fi

status=0
left=$((end - margin / 2 - $(date +%s)))
timeout --foreground --kill-after=$((margin / 4 + 1)) $((left > 0 ? left : 1)) vsr repro "$@" || status=$?
if ((status && $(date +%s) >= end - margin / 2)); then
    echo "The time limit is near: job $SLURM_JOB_ID is requeued, and will resume where it stopped."
    scontrol requeue "$SLURM_JOB_ID"
fi
exit "$status" # Slurm ends Ray together with the job
