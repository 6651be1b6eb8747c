package routine

import (
	"context"
	"fmt"
	"maps"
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

// member is an address for clients, with the process that serves it at present.
type member struct {
	*product.Fencepost
	binary        string
	settings      product.Settings
	otherIdentity product.Section // the section [fleet] of the process that takes over next
}

func (m *member) console(ctx context.Context, command string) ([]product.Row, error) {
	console := product.Console{Addr: m.Addr, User: adminUser, Password: adminPassword, SSLMode: "require"}
	defer console.Close()
	return console.Run(ctx, command)
}

func (l *lab) startMembers(ctx context.Context, all []product.Settings) {
	for i, settings := range all {
		id := fleetSize + i + 1
		other := maps.Clone(settings["fleet"])
		maps.Copy(other, product.Section{"member": fmt.Sprint("member-", id), "peer_id": id, "bind": l.reserveAddr()})
		l.members = append(l.members, &member{settings: settings, otherIdentity: other})
	}
	var processes []*product.Fencepost
	for _, m := range l.members {
		l.lay(m, l.present)
		processes = append(processes, m.Fencepost)
	}
	try.To(product.StartAll(ctx, processes))
	l.awaitFleet(ctx)
}

// lay prepares the member's next process.
func (l *lab) lay(m *member, binary string) {
	var join []any // A takeover changes these addresses.
	for _, other := range l.members {
		join = append(join, other.settings["fleet"]["bind"])
	}
	m.settings["fleet"]["join"] = join
	m.binary = binary
	m.Fencepost = try.Get(product.Lay(product.Config{
		Name:      fmt.Sprint(m.settings["fleet"]["member"]),
		Program:   binary,
		Settings:  knownTo(binary, m.settings),
		Dir:       l.dir,
		SharesDir: true,
	}))
	l.atClose(m.Kill)
}

func (l *lab) restartMember(ctx context.Context, m *member, binary string) {
	try.To(m.Signal(syscall.SIGTERM))
	l.awaitExit(ctx, m.Fencepost)
	l.lay(m, binary)
	try.To(m.Start(ctx))
	l.awaitFleet(ctx)
}

// awaitExit waits for a process that has begun to shut down. It must exit with 0.
func (l *lab) awaitExit(ctx context.Context, f *product.Fencepost) {
	select {
	case <-f.Process().Done():
		try.To(f.Stop())
	case <-time.After(grace + l.linger + patience):
		try.To(fmt.Errorf("%s does not exit", f.Name))
	case <-ctx.Done():
		try.To(ctx.Err())
	}
}

// awaitFleet waits for what the manual requires before the next restart.
func (l *lab) awaitFleet(ctx context.Context) {
	for _, m := range l.members {
		await(ctx, m.Name+" is ready and shows all members as alive", func() bool {
			try.To(m.Process().Alive())
			if _, err := m.Get(ctx, "/readyz"); err != nil {
				return false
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
			if strings.Contains(page, "What to do:") {
				headline, _, _ := strings.Cut(page, "\n")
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
