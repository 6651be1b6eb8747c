package fleets

import (
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/fleet"
	"fencepost/soak/fleet/network"
	. "fencepost/test/e2e"
)

// The member that was given SWITCHOVER is lost while writes are paused: the others go on by themselves, their clients see no
// error, nothing stays paused, and another SWITCHOVER works.
func TestSwitchoverStarterIsLost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		how string
		run func(*testing.T)
	}{{"killed", starterKilled}, {"frozen", starterFrozen}, {"frozen for a moment", starterFrozenForAMoment}, {"cut off", starterCutOff}} {
		t.Run(c.how, func(t *testing.T) {
			t.Parallel()
			c.run(t)
		})
	}
}

func starterKilled(t *testing.T) {
	p := startPlanned(t, fleet.Config{})
	first, others := p.Members[0], p.Members[1:]
	Must(t, first.Kill())
	p.resumed(p.writers[1:]...)
	p.free(p.Servers[0], others...)
	p.lists(first, "left", others[0])
	primary := p.another(false)
	p.write(primary, p.writers[1:]...)
	p.unharmed(p.writers[1:]...)
	p.free(primary, others...)
	Must(t, first.Start(t.Context()))
	Should(t, p.Whole(t.Context(), primary))
	p.write(primary, p.writers[0])
}

// It goes on when the others have another primary already.
func starterFrozen(t *testing.T) {
	p := startPlanned(t, fleet.Config{})
	first, others := p.Members[0], p.Members[1:]
	Freeze(t, first)
	lost := time.Now()
	p.resumed(p.writers[1:]...)
	p.free(p.Servers[0], others...)
	missed(t, first, others...)
	primary := p.another(true)
	p.write(primary, p.writers[1:]...)
	<-time.After(time.Until(lost.Add(15 * time.Second)))
	thawed := time.Now()
	Must(t, first.Signal(syscall.SIGCONT))
	p.await("the first SWITCHOVER has been given up", p.order.ended)
	t.Logf("SWITCHOVER said after %s: %v", time.Since(thawed).Round(time.Millisecond), detail(p.order.err))
	Should(t, p.Whole(t.Context(), primary))
	p.write(primary, p.writers...)
	p.free(primary, p.Members...)
	p.calm(thawed, others...)
	// The second order may have waited in the frozen member's sockets. It then rightly pauses writes to the old primary, but to no other.
	for _, line := range first.Lines(thawed, "writes wait for another primary") {
		if !strings.Contains(line.Text, `"host":"`+p.Servers[0].Front+`"`) {
			t.Errorf("%s pauses writes to the new primary: %s", first.Name, line.Text)
		}
	}
	p.unharmed(p.writers[1:]...)
	t.Logf("errors of the frozen member's clients: %v", p.writers[0].Codes())
}

// It comes back before it is missed, and another SWITCHOVER came and went meanwhile: its own begins nothing anew.
func starterFrozenForAMoment(t *testing.T) {
	p := startPlanned(t, fleet.Config{})
	first, others := p.Members[0], p.Members[1:]
	Freeze(t, first)
	p.resumed(p.writers[1:]...)
	o := p.give(others[0], "SWITCHOVER main 60")
	hasPausedAgain := func() bool { return len(others[0].Lines(time.Time{}, "writes wait for another primary")) >= 2 }
	Await(t, "the second SWITCHOVER begins or is refused", func() bool { return hasPausedAgain() || o.refused("unreachable: "+first.Name) })
	if !hasPausedAgain() {
		t.Log("the machine is slow: the frozen member is missed already")
	} else {
		p.say(2, "writes wait for another primary", others...)
		go o.conn.CancelRequest(t.Context()) //nolint:errcheck // ends when SWITCHOVER has been given up
		p.say(1, "ended: writes resume", others...)
	}
	thawed := time.Now()
	Must(t, first.Signal(syscall.SIGCONT))
	p.await("the first SWITCHOVER has been given up", p.order.ended)
	t.Logf("SWITCHOVER said after %s: %s", time.Since(thawed).Round(time.Millisecond), detail(p.order.err))
	p.write(p.Servers[0], p.writers...)
	p.free(p.Servers[0], p.Members...)
	p.calm(thawed, others...) // the first one has yet to read what it was sent
	p.unharmed(p.writers...)
}

// It gives up itself. Another SWITCHOVER comes to nothing while it is cut off, and one works when it is back.
func starterCutOff(t *testing.T) {
	kind, why, err := network.Choose(network.Auto)
	Must(t, err)
	t.Logf("the network is %s", why)
	p := startPlanned(t, fleet.Config{Network: kind})
	first, others := p.Members[0], p.Members[1:]
	for _, m := range others {
		Must(t, p.Net.Cut(first.Name, m.Name))
	}
	lost := time.Now()
	p.resumed(p.writers...)
	p.await("the first SWITCHOVER has been given up", p.order.ended)
	t.Logf("SWITCHOVER said after %s: %v", time.Since(lost).Round(time.Millisecond), detail(p.order.err))
	if p.order.err == nil {
		t.Error("SWITCHOVER of the member that was cut off succeeded")
	}
	p.free(p.Servers[0], p.Members...)
	missed(t, first, others...)
	p.givenUp(others[0], "SWITCHOVER main 1 WITHOUT "+p.Members[0].Name) // nobody promotes anything
	healed := time.Now()
	Must(t, p.Net.HealAll())
	Must(t, p.Whole(t.Context(), p.Servers[0]))
	p.write(p.Servers[0], p.writers...)
	p.calm(healed, p.Members...)
	primary := p.another(false)
	p.write(primary, p.writers...)
	p.unharmed(p.writers...)
	p.free(primary, p.Members...)
}

func TestSwitchoverCommandLeavesAMemberOut(t *testing.T) {
	t.Parallel()
	l := StartFleet(t, fleet.Config{})
	frozen := l.Members[0]
	Freeze(t, frozen)
	missed(t, frozen, l.Members[1:]...)
	program, err := Program()
	Must(t, err)
	at := Place{Addr: l.Members[1].Addr, Database: "fencepost"}
	args := []string{"switchover", "main", "--timeout", "1s", "--dsn", "postgresql://" + fleet.Admin + "@" + at.Addr}
	out, _ := at.Command(t, nil, program, args...)
	Mentions(t, "the advice", out, `add --without "member"`)
	Await(t, "a pause without the missing member", func() bool { // On a slow machine, the second can be over before that.
		out, _ := at.Command(t, nil, program, append(args, "--without", frozen.Name)...)
		return strings.Contains(out, "paused at every member but "+frozen.Name)
	})
}
