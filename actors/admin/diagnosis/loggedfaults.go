package diagnosis

import (
	"slices"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/internal/logfaults"
)

// This file reports the faults that a member has found in its own log.

var causeByLackingResource = map[logfaults.UnavailableOSResource]localCause{
	logfaults.DiskSpace: {"a disk is full", "On this machine, free or add space on the volume of the file in the error; df -h and df -i show what is used up. " +
		"Remove old logs, but keep the state file. Fencepost tries again by itself, so do not restart it."},
	logfaults.Storage: {"a disk fails or is read-only", "On this machine, check the mount of the file in the error, and read the kernel's log."},
	logfaults.Memory:  {"it is out of memory", "Check the free memory of this machine, and the limits of Fencepost's service or container."},
	logfaults.Ports:   localCauses[introspect.LoginFaultLocalPorts],
}

// findLoggedFaults turns the faults that this process has logged into findings. Faults that show a shortage of a resource (see
// causeByLackingResource) give one finding for each resource. The others give one for each logged event.
func findLoggedFaults(c *ruleRun) {
	byHeadline := map[string]*Finding{}
	for _, fault := range c.Faults {
		headline := "This process reports an error: " + fault.Event
		step := "Read the whole error in Fencepost's log, or with fencepost explain on this member. " +
			"If it names a file, check that its directory exists and that Fencepost may write there. If it has a stack, report a bug."
		cause, isShortage := causeByLackingResource[fault.Lacks]
		if isShortage {
			headline, step = "This process has trouble with its machine: "+cause.name, cause.step
		}
		f := byHeadline[headline]
		if f == nil {
			f = c.addFinding(UrgencyDegraded, SectionShards, "", headline)
			f.addStep("%s", step)
			f.addStep("After the repair, this finding stays for up to %s.", humanize.Duration(logfaults.ReportDuration))
			byHeadline[headline] = f
		}
		age := humanize.Duration(max(c.At.Sub(fault.At), time.Millisecond))
		if isShortage {
			f.addFact("It reported %s ago: %s: %s.", age, fault.Event, fault.Error)
			continue
		}
		f.addFact("It last did so %s ago.", age)
		if fault.Error != "" {
			f.Statements = append(f.Statements, "The whole error: "+fault.Error)
		}
	}
}

// shortageOfSockets returns the fault if this member lacks the file descriptors or local ports for a login, and otherwise "". It uses only
// local evidence, because a member with such a shortage may be unable to ask the fleet to test the login.
func (c *ruleRun) shortageOfSockets(login introspect.ServerLogin, loginError string) introspect.LoginFault {
	lacksPorts := func(fault logfaults.Fault) bool {
		return fault.Lacks == logfaults.Ports && c.At.Sub(fault.At) < recentStallWindow && login.Database != ""
	}
	switch {
	case logfaults.IsOutOfFileDescriptors(loginError):
		return introspect.LoginFaultOpenFiles
	case logfaults.ExhaustedResource(loginError) == logfaults.Ports, slices.ContainsFunc(c.Faults, lacksPorts):
		return introspect.LoginFaultLocalPorts
	}
	return ""
}
