package main

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"fencepost/soak/rig/seccomp"
)

// cores are the CPUs of the run: all, and all but the one that the arms with a core of their own get.
type cores struct {
	all, others unix.CPUSet
	own         int
}

func readCores() (c cores, err error) {
	if err := unix.SchedGetaffinity(0, &c.all); err != nil {
		return c, fmt.Errorf("the CPUs of this process: %w", err)
	}
	for c.others = c.all; !c.all.IsSet(c.own); {
		c.own++
	}
	c.others.Clear(c.own)
	return c, nil
}

// command is how an arm's program is run. The program is on its core from the start, so that it sizes itself for one.
func (c cores) command(arm string, argv ...string) []string {
	if arm == armContainer {
		return seccomp.Container().Command(argv...)
	}
	if !hasCore(arm) {
		return argv
	}
	return append([]string{"taskset", "--cpu-list", strconv.Itoa(c.own)}, argv...)
}

func hasCore(arm string) bool {
	return arm == armCore || arm == armUringCore || arm == armPgBouncerCore || arm == armLimitCore
}

// listOfOthers is others as taskset takes them.
func (c cores) listOfOthers() string {
	var list []string
	for cpu := 0; len(list) < c.others.Count(); cpu++ {
		if c.others.IsSet(cpu) {
			list = append(list, strconv.Itoa(cpu))
		}
	}
	return strings.Join(list, ",")
}

// keepTo puts this process, and so pgbench, and the server's processes on these CPUs.
func (l *lab) keepTo(cpus *unix.CPUSet) error {
	for _, id := range append(threads(os.Getpid()), l.cluster.Primary().Processes()...) {
		if err := unix.SchedSetaffinity(id, cpus); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("choose the CPUs of process %d: %w", id, err)
		}
	}
	return nil
}
