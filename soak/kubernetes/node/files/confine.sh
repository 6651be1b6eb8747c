# Arranges the new namespaces so that the node's programs find what they expect, and can change nothing of the machine's.
# boot.sh reads this file.

# The settings files name /run/node and /run/programs. The programs write to /var/lib and /var/log whatever they are told.
mount_folders() {
	local programs=$1
	mkdir -p var/lib log
	mount -t tmpfs run /run
	mkdir /run/node /run/programs
	mount --bind . /run/node
	mount --bind -o ro "$programs" /run/programs
	cd /run/node
	mount --bind var/lib /var/lib
	mount --bind log /var/log
}

# In a cgroup namespace, a new mount has the node's cgroup as its root. So the kubelet sees no foreign process.
mount_cgroups() {
	local hierarchies type path options
	hierarchies=$(findmnt -rn -t cgroup,cgroup2 -o FSTYPE,TARGET,FS-OPTIONS)
	umount -l /sys
	mount -t sysfs sysfs /sys
	mount -o remount,bind,ro /sys
	mount -t tmpfs cgroups /sys/fs/cgroup
	while read -r type path options; do
		mkdir -p "$path"
		mount -t "$type" -o "$options" cgroup "$path"
	done <<<"$hierarchies"
}

# Only /proc/sys/net stays writable, because it belongs to the network namespace.
protect_kernel_settings() {
	mount --bind /proc/sys /proc/sys
	mount --bind /proc/sys/net /proc/sys/net
	mount -o remount,bind,ro /proc/sys

	# The kubelet does not start without these values. It reads them from plain files, and the kernel keeps its own.
	pretend vm/overcommit_memory 1
	pretend vm/panic_on_oom 0
	pretend kernel/panic 10
	pretend kernel/panic_on_oops 1
	pretend kernel/keys/root_maxkeys 1000000
	pretend kernel/keys/root_maxbytes 25000000
}

pretend() {
	local setting=$1 value=$2
	local file=/run/${setting##*/}
	echo "$value" >"$file"
	mount --bind "$file" "/proc/sys/$setting"
}

# The bridge is the only link besides loopback, so there is no route out.
make_network() {
	ip link set lo up
	# Without a hardware address of its own, a bridge takes that of some pod, and changes it when that pod ends.
	ip link add pods address 02:00:00:00:00:01 up type bridge
	ip address add "$NODE_IP/24" dev pods
	ip route add "$SERVICE_RANGE" dev pods
	echo 1 >/proc/sys/net/ipv4/ip_forward
	echo 1 >/proc/sys/net/bridge/bridge-nf-call-iptables
	# By default, an unanswered connection to a pod that is gone is tracked for two minutes. A client that gets the same port in a later
	# step would be sent to that pod again.
	echo 5 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_syn_sent
}

confine() {
	echo node >/proc/sys/kernel/hostname
	mount_folders "$1"
	mount_cgroups
	protect_kernel_settings
	# This shares the mounts only with the containers, because unshare has cut the ties to those of the machine.
	mount --make-rshared /
	make_network
}
