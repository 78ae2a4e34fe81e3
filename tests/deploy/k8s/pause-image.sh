#!/usr/bin/env bash
# Makes the image localhost/pause:kx from pause.c, in podman's storage.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

gcc -static -Os -s -o "$folder/pause" "$here/pause.c"
tar -C "$folder" --mode 755 -c pause |
  podman import --quiet --change 'USER 65535:65535' --change 'ENTRYPOINT ["/pause"]' - localhost/pause:kx
