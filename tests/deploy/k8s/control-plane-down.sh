#!/usr/bin/env bash
# Ends the cluster. When the first process of a pid namespace dies, the kernel kills all the others.
set -euo pipefail

[ -f "${KX_STATE:?}/super.pid" ] || exit 0
# The name is checked because the pid of an interrupted run may belong to another program by now.
if first=$(pgrep -P "$(cat "$KX_STATE/super.pid")" -f kx-inner.sh); then
  kill -KILL "$first"
  # It disappears only after the others have.
  timeout 60 tail --pid "$first" --sleep-interval 0.1 -f /dev/null
fi
# Cgroups outlive the namespaces. The kernel refuses to remove one that is in use.
find /sys/fs/cgroup/{,*/}kubepods -depth -type d -delete 2>/dev/null || true
rm -f "$KX_STATE"/{super.pid,ready}
