#!/usr/bin/env bash
# local-pvs.sh COUNT: makes the storage class "local" with COUNT empty volumes.
# Local volumes honour a pod's fsGroup, which hostPath volumes do not.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
count=$1

storage_class() {
  cat <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
}

volume() {
  mkdir -p "${KX_STATE:?}/pv/$1"
  cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: local-$1}
spec:
  capacity: {storage: 10Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  storageClassName: local
  local: {path: "$KX_STATE/pv/$1"}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [kx]}]}]
END
}

{
  storage_class
  for number in $(seq "$count"); do volume "$number"; done
} | "$here/kx" kubectl apply -f -
