package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

const (
	cgroupRoot = "/sys/fs/cgroup"
	// cgroupPrefix is followed by the id of the process that has made the cgroup.
	cgroupPrefix = "fencepost-kubernetes-"
	// emptyLimit is how long the kernel may take to end the processes of a killed node.
	emptyLimit = 2 * time.Minute
)

// cgroups are the node's own, one in each hierarchy of cgroup v1.
type cgroups struct{ dirs []string }

// create makes them below those of this process, so that its limits apply to the node too.
func (c *cgroups) create() (err error) {
	defer try.Catch(&err)
	for line := range strings.Lines(string(try.Get(os.ReadFile("/proc/self/cgroup")))) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		controllers := strings.TrimPrefix(fields[1], "name=")
		hierarchy := filepath.Join(cgroupRoot, cmp.Or(controllers, "unified"))
		if !exists(hierarchy) {
			continue
		}
		parent := filepath.Join(hierarchy, fields[2])
		removeLeftovers(parent)
		dir := filepath.Join(parent, fmt.Sprint(cgroupPrefix, os.Getpid()))
		try.To(os.Mkdir(dir, 0o755))
		c.dirs = append(c.dirs, dir)
		for controller := range strings.SplitSeq(controllers, ",") {
			configure(dir, controller)
		}
	}
	return nil
}

func configure(dir, controller string) {
	set := func(file, value string) { try.To(os.WriteFile(filepath.Join(dir, file), []byte(value), 0o644)) }
	switch controller {
	case "cpuset": // A new cpuset has no processor and no memory.
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
			set(file, string(try.Get(os.ReadFile(filepath.Join(filepath.Dir(dir), file)))))
		}
	case "cpu": // By default, all processes of the node would together count as one.
		set("cpu.shares", "4096")
	case "memory":
		set("memory.limit_in_bytes", "5G")
	}
}

// removeLeftovers removes the empty cgroups of runs that were killed.
func removeLeftovers(parent string) {
	for _, dir := range try.Get(filepath.Glob(filepath.Join(parent, cgroupPrefix+"*"))) {
		owner := strings.TrimPrefix(filepath.Base(dir), cgroupPrefix)
		if !exists("/proc/" + owner) {
			_ = removeTree(dir) // The kernel refuses one that is in use, and it is not in this run's way.
		}
	}
}

// remove waits until the cgroups are empty.
func (c *cgroups) remove() error {
	for _, dir := range c.dirs {
		var last error
		err := poll.Within(context.Background(), emptyLimit, 100*time.Millisecond, func() (bool, error) {
			last = removeTree(dir)
			return last == nil, nil
		})
		if err != nil {
			return fmt.Errorf("remove the cgroup %s: %w", dir, last)
		}
	}
	return nil
}

// removeTree removes only folders, because the files of a cgroup cannot be removed and go with it.
func removeTree(root string) error {
	var dirs []string
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, syscall.Rmdir(dir))
	}
	return err
}
