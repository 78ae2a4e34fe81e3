#!/usr/bin/env bash
# Starts the cluster in network, mount and pid namespaces of its own, and waits until its node is ready.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
: "${KX_BIN:?}" "${KX_STATE:?}"

if "$here/kx" true 2>/dev/null; then
  echo "a cluster is already running in $KX_STATE" >&2
  exit 1
fi
mkdir -p "$KX_STATE"
rm -rf "${KX_STATE:?}"/{ready,etcd,pki,log}
setsid unshare --net --mount --pid --fork --mount-proc --kill-child "$here/kx-inner.sh" \
  >"$KX_STATE/super.log" 2>&1 </dev/null &
supervisor=$!
echo "$supervisor" >"$KX_STATE/super.pid"

until [ -f "$KX_STATE/ready" ]; do
  if ((SECONDS > 300)) || ! kill -0 "$supervisor" 2>/dev/null; then
    echo "the cluster did not start; its logs are in $KX_STATE/log" >&2
    tail -n 20 "$KX_STATE/super.log" >&2
    "$here/control-plane-down.sh"
    exit 1
  fi
  sleep 0.5
done
