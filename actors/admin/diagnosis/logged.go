package diagnosis

import (
	"slices"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
	"fencepost/internal/logfaults"
)

// This file reports the faults that a member has found in its own log.

var shortages = map[logfaults.Resource]localCause{
	logfaults.DiskSpace: {"a disk is full", "On this machine, free or add space on the volume of the file in the error; df -h and df -i show what is used up. " +
		"Remove old logs, but keep the state file. Fencepost tries again by itself, so do not restart it."},
	logfaults.Storage: {"a disk fails or is read-only", "On this machine, check the mount of the file in the error, and read the kernel's log."},
	logfaults.Memory:  {"it is out of memory", "Check the free memory of this machine, and the limits of Fencepost's service or container."},
	logfaults.Ports:   localCauses[survey.FaultOfPorts],
}

// findLoggedFaults adds one finding for each resource that is lacking, and one for each other event.
func findLoggedFaults(c *check) {
	byHeadline := map[string]*Finding{}
	for _, fault := range c.Faults {
		headline := "This process reports an error: " + fault.Event
		step := "Read the whole error in Fencepost's log, or with fencepost explain on this member. " +
			"If it names a file, check that its directory exists and that Fencepost may write there. If it has a stack, report a bug."
		cause, isShortage := shortages[fault.Lacks]
		if isShortage {
			headline, step = "This process has trouble with its machine: "+cause.name, cause.step
		}
		f := byHeadline[headline]
		if f == nil {
			f = c.add(Degraded, AboutShards, "", headline)
			f.step("%s", step)
			f.step("After the repair, this finding stays for up to %s.", prose.Duration(logfaults.Lasts))
			byHeadline[headline] = f
		}
		age := prose.Duration(max(c.At.Sub(fault.At), time.Millisecond))
		if isShortage {
			f.fact("It reported %s ago: %s: %s.", age, fault.Event, fault.Error)
			continue
		}
		f.fact("It last did so %s ago.", age)
		if fault.Error != "" {
			f.Statements = append(f.Statements, "The whole error: "+fault.Error)
		}
	}
}

// shortageOfSockets returns what this member lacks for a login, or "". Such a member may be unable to ask for a trial.
func (c *check) shortageOfSockets(login survey.Login, loginError string) survey.LoginFault {
	lacksPorts := func(fault logfaults.Fault) bool {
		return fault.Lacks == logfaults.Ports && c.At.Sub(fault.At) < stallLasts && login.Database != ""
	}
	switch {
	case logfaults.LacksFiles(loginError):
		return survey.FaultOfFiles
	case logfaults.Lacking(loginError) == logfaults.Ports, slices.ContainsFunc(c.Faults, lacksPorts):
		return survey.FaultOfPorts
	}
	return ""
}
