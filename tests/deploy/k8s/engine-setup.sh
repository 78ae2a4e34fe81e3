#!/usr/bin/env bash
# Installs the Debian packages that the cluster needs, if any are missing.
set -euo pipefail
here=$(dirname "$(realpath "$0")")

"$here/../../../tools/install-deps" containers go

wanted=(containernetworking-plugins conntrack iproute2 iptables procps openssl curl gcc libc6-dev)
# Debian's containerd would replace the one that Docker's own packages bring.
command -v containerd >/dev/null || wanted+=(containerd)
missing=()
for package in "${wanted[@]}"; do
  [ "$(dpkg-query -W -f='${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
done
[ ${#missing[@]} -gt 0 ] || exit 0

apt-get -q update
DEBIAN_FRONTEND=noninteractive apt-get -y -q -o DPkg::Lock::Timeout=300 install --no-install-recommends "${missing[@]}"
