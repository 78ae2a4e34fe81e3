#!/usr/bin/env bash
# load-image.sh IMAGE...: copies images from podman's storage into the cluster.
set -euo pipefail
here=$(dirname "$(realpath "$0")")

for image in "$@"; do
  podman save --quiet "$image" | "$here/kx" ctr --namespace k8s.io images import -
done
