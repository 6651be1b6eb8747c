package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fencepost/soak/fleet/network"
	"fencepost/soak/rig/try"
)

// The ways in which members that go on could.
const (
	Rivals Left = "rivals" // two standbys are promoted, and members have chosen different ones when they find each other
	Idle   Left = "idle"   // an operator ends all idle sessions of the primary, the monitors' among them, again and again
	Moved  Left = "moved"  // the one address leads to the new primary, and open connections stay with the old one
)

// contact is how long two members that begin to hear each other may take to tell each other everything: they repeat it every second.
const contact = 1500 * time.Millisecond

// rivals returns the server that is given up again; the second one if none is.
func (l *Lab) rivals(ctx context.Context, r *SplitResult) (loser *Server, err error) {
	defer try.Catch(&err)
	one, two := l.standbys()[0], l.standbys()[1]
	first, last := l.Members[:2], l.Members[2]
	try.To(errors.Join(l.cutOff(first, two), l.cutOff(l.Members[2:], one)))
	for _, m := range first {
		try.To(l.Net.Cut(m.Name, last.Name))
	}
	began := time.Now()
	try.To(errors.Join(one.Promote(ctx), two.Promote(ctx)))
	r.Promoted = time.Now()
	for i, s := range []*Server{one, one, two} {
		r.Seen = time.Time{}
		try.To(r.sees(ctx, l.Members[i:i+1], s, began))
	}
	try.To(until(ctx, time.Now().Add(contact))) // clients write to both
	healed := time.Now()
	r.Seen = healed.Add(contact)
	try.To(l.Net.HealAll())
	try.To(until(ctx, r.Seen.Add(r.Stays)))
	for _, m := range first {
		if len(m.elections(healed, two.Front)) > 0 {
			return one, nil
		}
	}
	return two, nil
}

// idleEnded leaves the first member without a way to the new primary. Before there is one nobody may give the old one up.
func (l *Lab) idleEnded(ctx context.Context, r *SplitResult) (err error) {
	defer try.Catch(&err)
	old, next := l.Primary(), l.standbys()[0]
	operator := try.Get(old.Connect(ctx, Database))
	defer operator.Close(context.WithoutCancel(ctx)) //nolint:errcheck // it goes in any case
	ends := func(lasts time.Duration) {
		for end := time.Now().Add(lasts); time.Now().Before(end); {
			try.Get(operator.Exec(ctx, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle' AND backend_type = 'client backend' AND pid <> pg_backend_pid()"))
			try.To(until(ctx, time.Now().Add(200*time.Millisecond)))
		}
	}
	began := time.Now()
	ends(time.Second)
	for _, m := range l.Members {
		if given := m.Lines(began, "shard: state", `"state":"failover"`); len(given) > 0 {
			return fmt.Errorf("%s gave the primary up because idle sessions ended: %s", m.Name, given[0].Text)
		}
	}
	try.To(l.cutOff(l.Members[:1], next))
	began = time.Now()
	try.To(next.Promote(ctx))
	r.Promoted = time.Now()
	try.To(r.sees(ctx, l.Members[1:], next, began))
	ends(r.Stays)
	return l.Net.HealAll()
}

// moved has new connections of the first member be the only ones that come to the new primary.
func (l *Lab) moved(ctx context.Context, r *SplitResult) (err error) {
	defer try.Catch(&err)
	old, next := l.Primary(), l.standbys()[0]
	try.To(next.Promote(ctx))
	r.Promoted = time.Now()
	ports := l.Net.(*network.Ports)
	ports.Lead(l.ServerName(old), next.Addr())
	ports.Lead(l.ServerName(next), old.Addr())
	old.Front, next.Front = next.Front, old.Front
	l.Servers[0], l.Servers[1] = l.Servers[1], l.Servers[0]
	try.Get(l.Members[0].Console(ctx, "RECONNECT"))
	try.To(r.sees(ctx, l.Members, next, r.Promoted))
	return until(ctx, r.Seen.Add(r.Stays))
}
