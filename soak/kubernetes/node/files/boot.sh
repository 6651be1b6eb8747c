# This is the node's process 1. It starts the parts of Kubernetes, creates the file "ready", and ends when one of them ends.
# Its argument is the folder of the programs. The caller limits how long the start may take.
set -euo pipefail
if [ $$ != 1 ]; then
	echo "only start.sh may run this script, because it would change the machine's mounts and network" >&2
	exit 1
fi
source confine.sh
confine "$1"
export HOME=/run/node KUBECONFIG=/run/node/kubeconfig
export PATH=/run/programs/conda/bin:/run/programs/debian/usr/bin:/run/programs/debian/usr/sbin:$PATH

declare -A daemons # their names by process id

daemon() {
	"$@" &>"log/$1.log" &
	daemons[$!]=$1
}

check_daemons() {
	local pid
	for pid in "${!daemons[@]}"; do
		if ! kill -0 "$pid" 2>/dev/null; then
			echo "${daemons[$pid]} has ended:"
			tail -n 5 "log/${daemons[$pid]}.log"
			exit 1
		fi
	done
}

await() {
	echo "waiting for: $*"
	until "$@" &>/dev/null; do
		check_daemons
		sleep 1
	done
}

daemon etcd --data-dir /run/etcd
daemon containerd --config containerd.toml
daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address "$NODE_IP" --service-cluster-ip-range "$SERVICE_RANGE" \
	--tls-cert-file admin.crt --tls-private-key-file admin.key --client-ca-file ca.crt --authorization-mode RBAC \
	--service-account-key-file admin.crt --service-account-signing-key-file admin.key --service-account-issuer "https://$NODE_IP:6443" \
	--kubelet-client-certificate admin.crt --kubelet-client-key admin.key --kubelet-preferred-address-types InternalIP

await test -S /run/containerd/containerd.sock
for archive in images/*.tar; do
	ctr --namespace k8s.io images import "$archive"
done
await kubectl get --raw /readyz

daemon kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file ca.crt \
	--service-account-private-key-file admin.key --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins
daemon kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
daemon kubelet --kubeconfig kubeconfig --config kubelet.yaml --node-ip "$NODE_IP"
# The zeros leave the machine's connection tracking as it is.
daemon kube-proxy --kubeconfig kubeconfig --cluster-cidr "$NODE_IP/24" --oom-score-adj 0 \
	--conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0
daemon coredns -conf Corefile

bash volumes.sh | kubectl create --validate=false -f - >/dev/null
await kubectl wait --for condition=Ready --timeout 5s node/node
await kubectl get serviceaccount default
touch ready

while sleep 1; do
	check_daemons
done
