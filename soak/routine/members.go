package routine

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// member is a machine with the process that serves it at present.
type member struct {
	*product.Fencepost
	machine      machine
	variables    map[string]any   // the values of the file's "env:" settings
	loneSettings product.Settings // of a process without a fleet; otherwise nil
}

func (m *member) isLone() bool { return m.loneSettings != nil }

func (m *member) openConsole() *product.Console {
	return &product.Console{Addr: m.Addr, User: adminUser, Password: adminPassword, SSLMode: "require"}
}

func (m *member) console(ctx context.Context, command string) ([]product.Row, error) {
	console := m.openConsole()
	defer console.Close()
	return console.Run(ctx, command)
}

func (l *lab) newName() string {
	l.named++
	return fmt.Sprint("member-", l.named)
}

// addMembers starts new members at once, and waits until they get clients.
func (l *lab) addMembers(ctx context.Context, count int) {
	l.startMembers(ctx, l.newMembers(count))
	l.awaitFleet(ctx)
	l.awaitBalancer(ctx)
}

// newMembers takes vacant machines for members, each with a new name and without a state file.
func (l *lab) newMembers(count int) (added []*member) {
	for _, on := range l.vacant[:count] {
		name := l.newName()
		m := &member{machine: on, variables: map[string]any{
			"MEMBER_NAME":    name,
			"MEMBER_BIND":    on.bind,
			"MEMBER_HOST":    on.host,
			"MEMBER_PORT":    on.port,
			"MEMBER_SOCKETS": on.socketDir,
			"MEMBER_HTTP":    on.httpAddr(),
			"MEMBER_STATE":   filepath.Join(l.dir, name+".state"),
		}}
		added = append(added, m)
	}
	l.vacant = l.vacant[count:]
	return added
}

// startMembers starts them at once, and returns when they listen.
func (l *lab) startMembers(ctx context.Context, starting []*member) {
	var processes []*product.Fencepost
	for _, m := range starting {
		l.lay(m, l.present)
		processes = append(processes, m.Fencepost)
	}
	l.members = append(l.members, starting...)
	l.record.countMembers(len(l.members))
	try.To(product.StartAll(ctx, processes))
}

// removeMembers stops members at once, and for good.
func (l *lab) removeMembers(ctx context.Context, leaving ...*member) {
	l.stop(ctx, l.longestStop(), leaving...)
	for _, m := range leaving {
		l.vacate(m)
	}
	l.members = slices.DeleteFunc(l.members, func(m *member) bool { return slices.Contains(leaving, m) })
	l.awaitFleet(ctx)
}

// lay prepares the member's next process.
func (l *lab) lay(m *member, binary string) {
	config := product.Config{
		Name:      fmt.Sprint(m.variables["MEMBER_NAME"]),
		Program:   binary,
		File:      l.settingsFile(),
		Settings:  l.settingsOf(m),
		Env:       program.Environ("PG", "GOGC", "MEMBER_"),
		Dir:       l.dir,
		SharesDir: true,
		Session:   true,
	}
	for name, value := range m.variables {
		config.Env = append(config.Env, fmt.Sprintf("%s=%v", name, value))
	}
	if m.isLone() {
		config.File = ""
	}
	if binary == l.released { // It needs a file without the newer settings.
		config.File = ""
		removeUnknown(binary, config.Settings)
	}
	m.Fencepost = try.Get(product.Lay(config))
	l.atClose(m.Kill)
}

func (l *lab) restartMember(ctx context.Context, m *member, binary string) {
	l.stop(ctx, l.longestStop(), m)
	l.lay(m, binary)
	try.To(m.Start(ctx))
	l.awaitFleet(ctx)
}

// longestStop is how long a member waits for the leader while other members are ready.
func (l *lab) longestStop() time.Duration { return grace + l.linger + l.drainTimeout }

// stop sends SIGTERM to members at once, and waits until they have exited. Advisory locks must last for locksLast.
func (l *lab) stop(ctx context.Context, locksLast time.Duration, stopping ...*member) {
	l.record.noteLockDeadline(time.Now().Add(locksLast))
	for _, m := range stopping {
		try.To(m.Signal(syscall.SIGTERM))
	}
	for _, m := range stopping {
		l.awaitExit(ctx, m.Fencepost)
	}
}

// awaitExit waits for a process that has begun to shut down. It must exit with 0.
func (l *lab) awaitExit(ctx context.Context, f *product.Fencepost) {
	select {
	case <-f.Process().Done():
		try.To(f.Stop())
	case <-time.After(l.longestStop() + patience):
		try.To(fmt.Errorf("%s does not exit", f.Name))
	case <-ctx.Done():
		try.To(ctx.Err())
	}
}

// awaitFleet waits for what the manual requires before the next restart.
func (l *lab) awaitFleet(ctx context.Context) {
	l.listTargets()
	for _, m := range l.members {
		await(ctx, m.Name+" is ready and shows all members as alive", func() bool {
			try.To(m.Process().Alive())
			if _, err := m.Get(ctx, "/readyz"); err != nil {
				return false
			}
			if m.isLone() {
				return true
			}
			rows := try.Get(m.console(ctx, "SHOW FLEET"))
			alive := slices.DeleteFunc(rows, func(r product.Row) bool { return r["state"] != "alive" })
			return len(alive) == len(l.members)
		})
	}
}

// greenWithin is how long the members have to notice that a step is over.
const greenWithin = 10 * time.Second

// pagesNotGreen returns the headline of each status page that still reports a problem after greenWithin.
func (l *lab) pagesNotGreen(ctx context.Context) (headlines []string) {
	_ = poll.Within(ctx, greenWithin, 500*time.Millisecond, func() (bool, error) { // The headlines say why it gave up.
		headlines = nil
		for _, m := range l.members {
			page := try.Get(m.Get(ctx, "/"))
			headline, _, _ := strings.Cut(page, "\n")
			// The page rightly recalls the errors of a failover. Any present problem would have the headline instead.
			recallsFailover := time.Since(l.failedOverAt) < time.Minute && tellsOfPast.MatchString(headline)
			if strings.Contains(page, "What to do:") && !recallsFailover {
				headlines = append(headlines, m.Name+": "+headline)
			}
		}
		return len(headlines) == 0, nil
	})
	return headlines
}

// readLogs records the errors that members have logged. That level calls for a person, which no routine step should.
func (l *lab) readLogs() {
	for _, file := range try.Get(filepath.Glob(filepath.Join(l.dir, "member-*.log"))) {
		if err := product.Errors(filepath.Base(file), program.ReadLog(file)); err != nil {
			l.record.addTrouble(err)
		}
	}
}
