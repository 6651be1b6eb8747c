package node

import (
	"debug/elf"
	"fmt"
	"os"
	"strings"

	"fencepost/soak/rig/figures"
)

// Check says why this machine cannot run a node, or returns nil. It changes nothing.
func Check() error {
	var lacks figures.Problems
	lacks.If(os.Geteuid() != 0, "it needs root, to make namespaces and cgroups")
	lacks.Unless(exists(cgroupRoot+"/memory/memory.limit_in_bytes"),
		"it needs Linux with cgroup v1, and does not support cgroup v2; "+
			"use a virtual machine that boots with systemd.unified_cgroup_hierarchy=0")
	lacks.Unless(exists("/proc/sys/net/bridge"), "it needs the kernel module br_netfilter (modprobe br_netfilter)")
	lacks.Unless(exists("/proc/sys/net/netfilter/nf_conntrack_max"), "it needs the kernel module nf_conntrack (modprobe nf_conntrack)")
	lacks.Unless(hasFilesystem("overlay"), "it needs the kernel module overlay (modprobe overlay)")
	if err := lacks.Err(); err != nil {
		return fmt.Errorf("a Kubernetes node cannot start on this machine:\n%w", err)
	}
	return nil
}

// CheckStatic fails for a program that needs shared libraries. Fencepost's image has none, and a pod would only say "no such file".
func CheckStatic(binary string) error {
	file, err := elf.Open(binary)
	if err != nil {
		return fmt.Errorf("read the program %s: %w", binary, err)
	}
	defer file.Close()
	if file.Section(".interp") != nil {
		return fmt.Errorf("the program %s is not static: remove it, and build it with CGO_ENABLED=0", binary)
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func hasFilesystem(name string) bool {
	list, err := os.ReadFile("/proc/filesystems")
	return err == nil && strings.Contains(string(list), "\t"+name+"\n")
}
