package routine

import (
	"os"
	"strings"
)

const (
	// autogroupFile reads like "/autogroup-25 nice 0", and takes a new nice value for this process's session. See sched(7).
	autogroupFile = "/proc/self/autogroup"
	// clientsNice gives a session the weight of about fifteen others.
	clientsNice = "-12"
)

// raiseWeight gives the clients in this process a fair share of busy processors. Linux may share them out by session, and each member,
// external application and server process has its own. Together our clients would get as much as one of those, and the verdict would
// blame Fencepost for their wait.
func (l *lab) raiseWeight() {
	group, err := os.ReadFile(autogroupFile)
	if err != nil {
		return // This system has no autogroups.
	}
	_, niceBefore, isInGroup := strings.Cut(string(group), " nice ")
	if !isInGroup {
		return
	}
	if err := setSessionNice(clientsNice); err != nil {
		l.say("checkouts may be late on a small machine unless you run as root: %v", err)
		return
	}
	l.atClose(func() error { return setSessionNice(niceBefore) })
}

func setSessionNice(nice string) error { return os.WriteFile(autogroupFile, []byte(nice), 0o600) }
