#!/usr/bin/env bash
# build-kubebox.sh FOLDER: builds kubebox and minidns into FOLDER, an absolute path. Needs Go 1.24 or later.
# The Go module is put together in the folder KUBEBOX_SRC.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
target=$1

# 1.34 accepts both cgroup v1 and Debian 12's containerd 1.6.
MINOR=34 PATCH=4
VERSION=v1.$MINOR.$PATCH

# Kubernetes replaces its libraries by folders that its published module lacks, so we name their published versions.
write_module() {
  go mod download "k8s.io/kubernetes@$VERSION"
  local kubernetes
  kubernetes=$(go env GOMODCACHE)/k8s.io/kubernetes@$VERSION
  sed -E -e 's|^module .*|module kubebox|' -e "s|=> \./staging/src/(.*)|=> \1 v0.$MINOR.$PATCH|" \
    "$kubernetes/go.mod" >go.mod
  go mod edit "-require=k8s.io/kubernetes@$VERSION"
  install -m 644 "$kubernetes/go.sum" go.sum
}

# build PROGRAM [LINKER_FLAG...]. With this GOGC, the compiler spends less of its time collecting garbage.
build() {
  rm -rf "$1"
  cp -r "$here/$1" .
  CGO_ENABLED=0 GOGC=400 go build -mod=mod -buildvcs=false -ldflags "-s -w ${*:2}" -o "$target/$1" "./$1"
}

mkdir -p "$target" "${KUBEBOX_SRC:?}"
cd "$KUBEBOX_SRC"
write_module

# Helm compares the server's version with the chart's kubeVersion.
about=k8s.io/component-base/version
build kubebox -X "$about.gitVersion=$VERSION" -X "$about.gitMajor=1" -X "$about.gitMinor=$MINOR" \
  -X "$about.gitTreeState=clean" -X "k8s.io/client-go/pkg/version.gitVersion=$VERSION"
for name in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy kubectl; do
  ln -sf kubebox "$target/$name"
done

# This comes last: kubernetes.py takes minidns as the sign of a complete build.
build minidns
