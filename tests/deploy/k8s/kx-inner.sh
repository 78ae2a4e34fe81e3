#!/usr/bin/env bash
# The first process in the cluster's namespaces. It sets up the network and starts the daemons, which all end with it.
set -euo pipefail
if [ $$ != 1 ]; then
  echo "kx-inner.sh changes mounts and routes; start it through control-plane-up.sh" >&2
  exit 1
fi
here=$(dirname "$(realpath "$0")")

NODE_IP=10.99.0.1 # kubernetes.py uses it too
POD_RANGE=10.244.0.0/24
SERVICE_RANGE=10.96.0.0/16 API_IP=10.96.0.1 DNS_IP=10.96.0.10
CONFIG=${KX_STATE:?}/cfg KEYS=$KX_STATE/pki
export PATH=${KX_BIN:?}:$PATH KUBECONFIG=$CONFIG/admin.conf KUBECACHEDIR=$KX_STATE/cache

start() { "$@" >"$KX_STATE/log/$1.log" 2>&1 & }

# Repeats a command until it succeeds. control-plane-up.sh sets the time limit.
await() {
  echo "waiting for: $*"
  until "$@" >/dev/null 2>&1; do sleep 1; done
}

make_network() {
  ip link set lo up
  # Some kernels have no dummy device, so a veth pair carries the node's address. Both ends stay in this namespace.
  ip link add node0 type veth peer name node0p
  ip address add "$NODE_IP/24" dev node0
  ip link set node0p up
  ip link set node0 up
  # This gateway does not exist, but a packet for a service needs some route before iptables can redirect it.
  ip route add default via 10.99.0.254 dev node0
  sysctl -qw net.ipv4.ip_forward=1
  sysctl -qwe net.bridge.bridge-nf-call-iptables=1
}

make_mounts() {
  local folder setting file
  # The daemons write to these fixed paths, where the machine may have files and sockets of its own.
  for folder in /run/containerd /run/netns /var/lib/cni /var/log/containers; do
    mkdir -p "$folder"
    mount -t tmpfs tmpfs "$folder"
  done
  # The kubelet makes sockets in its folder, and their whole path can have only 107 bytes.
  mkdir -p /var/lib/kubelet
  mount --bind "$KX_STATE/kubelet" /var/lib/kubelet
  mount --make-rshared /var/lib/kubelet
  # The kubelet would change these settings for the whole machine. It gets files that already hold its values.
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$CONFIG/sysctl-$(basename "${setting%=*}")
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
}

# certificate NAME SUBJECT ALTERNATIVE_NAMES
certificate() {
  openssl req -newkey rsa:2048 -nodes -keyout "$1.key" -subj "$2" |
    openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -days 30 -out "$1.crt" \
      -extfile <(printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$3")
}

make_keys() {
  openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -days 30 -subj /CN=kx-ca
  certificate apiserver /CN=kube-apiserver "IP:127.0.0.1,IP:$NODE_IP,IP:$API_IP,DNS:kubernetes.default.svc"
  certificate kubelet-client /O=system:masters/CN=kube-apiserver-kubelet-client DNS:apiserver
  certificate kubelet /O=system:nodes/CN=system:node:kx "DNS:kx,IP:$NODE_IP,IP:127.0.0.1"
  openssl genrsa -out accounts.key 2048
  openssl rsa -in accounts.key -pubout -out accounts.pub
}

# kubeconfig NAME CREDENTIALS
kubeconfig() {
  cat >"$CONFIG/$1.conf" <<END
apiVersion: v1
kind: Config
clusters: [{name: kx, cluster: {server: "https://127.0.0.1:6443", certificate-authority: $KEYS/ca.crt}}]
users: [{name: $1, user: {$2}}]
contexts: [{name: kx, context: {cluster: kx, user: $1}}]
current-context: kx
END
}

# The tokens need not be secret: nothing outside the namespaces can reach the API server.
make_users() {
  cat >tokens.csv <<END
admin,admin,1,system:masters
controllers,system:kube-controller-manager,2
scheduler,system:kube-scheduler,3
proxy,system:kube-proxy,4
END
  local name
  for name in admin controllers scheduler proxy; do kubeconfig "$name" "token: $name"; done
  kubeconfig kubelet "client-certificate: $KEYS/kubelet.crt, client-key: $KEYS/kubelet.key"
}

start_control_plane() {
  local clients=http://127.0.0.1:2379 peers=http://127.0.0.1:2380
  start etcd --data-dir "$KX_STATE/etcd" --unsafe-no-fsync \
    --listen-client-urls "$clients" --advertise-client-urls "$clients" \
    --listen-peer-urls "$peers" --initial-advertise-peer-urls "$peers" --initial-cluster "default=$peers"
  start kube-apiserver --etcd-servers "$clients" --secure-port 6443 \
    --advertise-address "$NODE_IP" --service-cluster-ip-range "$SERVICE_RANGE" --authorization-mode Node,RBAC \
    --tls-cert-file apiserver.crt --tls-private-key-file apiserver.key --client-ca-file ca.crt \
    --token-auth-file tokens.csv --service-account-issuer https://kubernetes.default.svc \
    --service-account-key-file accounts.pub --service-account-signing-key-file accounts.key \
    --kubelet-client-certificate kubelet-client.crt --kubelet-client-key kubelet-client.key \
    --kubelet-certificate-authority ca.crt --kubelet-preferred-address-types InternalIP \
    --enable-admission-plugins NodeRestriction
  await kubectl get --raw /readyz
  start kube-controller-manager --kubeconfig "$CONFIG/controllers.conf" --leader-elect=false \
    --service-account-private-key-file accounts.key --root-ca-file ca.crt --use-service-account-credentials \
    --flex-volume-plugin-dir "$KX_STATE/plugins"
  start kube-scheduler --kubeconfig "$CONFIG/scheduler.conf" --leader-elect=false
}

start_containerd() {
  cat >"$CONFIG/containerd.toml" <<END
version = 2
root = "$KX_STATE/containerd"
disabled_plugins = [
  "io.containerd.internal.v1.opt",
  "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
  "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs",
]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:kx"
  restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  BinaryName = "$here/../oci-runtime"
  SystemdCgroup = false
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "$KX_STATE/cni"
END
  cat >"$KX_STATE/cni/10-kx.conflist" <<END
{"cniVersion": "0.4.0", "name": "kx", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true, "hairpinMode": true,
  "ipam": {"type": "host-local", "ranges": [[{"subnet": "$POD_RANGE"}]], "routes": [{"dst": "0.0.0.0/0"}]}
}]}
END
  start containerd --config "$CONFIG/containerd.toml"
  await ctr version
}

start_kubelet() {
  echo "nameserver 127.0.0.1" >"$CONFIG/resolv.conf" # kubernetes_classic.py uses it too
  cat >"$CONFIG/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: false}, webhook: {enabled: true}, x509: {clientCAFile: $KEYS/ca.crt}}
authorization: {mode: Webhook}
tlsCertFile: $KEYS/kubelet.crt
tlsPrivateKeyFile: $KEYS/kubelet.key
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
clusterDNS: [$DNS_IP]
clusterDomain: cluster.local
resolvConf: $CONFIG/resolv.conf
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
podLogsDir: $KX_STATE/podlogs
volumePluginDir: $KX_STATE/plugins
# A nearly full disk must not cost us pods, or images that cannot be pulled again.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi, nodefs.available: "1%", imagefs.available: "1%", nodefs.inodesFree: "1%"}
END
  start kubelet --config "$CONFIG/kubelet.yaml" --kubeconfig "$CONFIG/kubelet.conf" \
    --hostname-override kx --node-ip "$NODE_IP" --node-labels topology.kubernetes.io/zone=zone-1
}

start_proxy() {
  cat >"$CONFIG/proxy.yaml" <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: $CONFIG/proxy.conf}
mode: iptables
clusterCIDR: $POD_RANGE
hostnameOverride: kx
# Zero leaves the kernel's settings as they are.
conntrack: {maxPerCore: 0, min: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
END
  start kube-proxy --config "$CONFIG/proxy.yaml"
}

# CoreDNS does not run in a pod, so we write the endpoint of its service ourselves.
start_dns() {
  cat >"$CONFIG/Corefile" <<END
cluster.local {
  kubernetes {
    kubeconfig $KUBECONFIG kx
    ttl 1
  }
}
. {
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
  start coredns -conf "$CONFIG/Corefile"
  kubectl apply -f - <<END
apiVersion: v1
kind: Service
metadata: {name: kube-dns, namespace: kube-system}
spec: {clusterIP: $DNS_IP, ports: [{name: dns, port: 53, protocol: UDP}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: kube-dns-node, namespace: kube-system, labels: {kubernetes.io/service-name: kube-dns}}
addressType: IPv4
endpoints: [{addresses: [$NODE_IP], conditions: {ready: true}}]
ports: [{name: dns, port: 53, protocol: UDP}]
END
}

mkdir -p "$CONFIG" "$KEYS" "$KX_STATE"/{log,kubelet,cni,podlogs}
cd "$KEYS"
make_network
make_mounts
make_keys 2>"$KX_STATE/log/openssl.log"
make_users
start_control_plane
start_containerd
start_kubelet
start_proxy
start_dns
await kubectl wait --for=condition=Ready node/kx
await kubectl get serviceaccount default # No pod is admitted before the controllers have made it.
touch "$KX_STATE/ready"
wait
