package placement

import (
	"fmt"
	"strings"
	"testing"

	"fencepost/internal/role"
	"fencepost/test/kit/script"
)

// The scripts place and move checkouts by text.
//
//	view [elected=H] [standbys=H,H] [failover] [outranked] [promoted=H,H] [silent=H,H] [draining=H,H] [late] [read-only=H] [refuse] [static] [floor=N] [system=N]
//	places                        where each target may wait under the view, and where it may stay
//	move [sessions] VIEW...       the view becomes another one; answered by the effects. What the lane holds, one line each:
//	  pool HOST [writers]         "-" for unplaced; what follows is in it
//	    waiter NAME TARGET TURN
//	    connection NAME [unknown] [timeline=N] [system=N] [recovery] [writes] [reads] [standby] [fenced-for=NAME:TURN]
func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		var v View
		return func(w *script.Words, lines string) string {
			switch w.Verb {
			case "view":
				v = view(w)
				return ""
			case "places":
				return places(v)
			case "move":
				old, sessions := v, w.Has("sessions")
				v = view(w)
				return show(Move(&old, &v, sessions, pools(w.T, lines)))
			}
			w.T.Fatalf("unknown command %q", w.Verb)
			return ""
		}
	})
}

func view(w *script.Words) View {
	v := View{Elected: w.Text("elected", ""), Standbys: w.List("standbys"), Promoted: w.List("promoted"), Silent: w.List("silent"), Draining: w.List("draining"), Late: w.Has("late"),
		Reader: w.Text("reader", ""), Closing: w.List("closing"), ReadOnly: w.Text("read-only", ""), Failover: w.Has("failover"), Outranked: w.Has("outranked"), Refuse: w.Has("refuse")}
	v.Grants.Static, v.Grants.Floor, v.Grants.SystemID = w.Has("static"), script.Number(w, "floor", uint32(0)), script.Number(w, "system", uint64(0))
	return v
}

func places(v View) string {
	var out strings.Builder
	for target := ReadWrite; target <= Any; target++ {
		p := v.Place(target)
		var hosts, stays []string
		if p.Unplaced {
			hosts = append(hosts, "unplaced")
		}
		hosts = append(hosts, v.Standbys[:p.Standbys]...)
		if p.Reader {
			hosts = append(hosts, v.Reader)
		}
		if p.Primary {
			hosts = append(hosts, v.Elected)
		}
		for _, h := range []string{"", "a", "b", "c"} {
			if v.Serves(h, target) {
				stays = append(stays, name(h))
			}
		}
		fmt.Fprintf(&out, "%s: %s; stays at %s", target, strings.Join(hosts, " "), strings.Join(stays, " "))
		if v.Refuses(target) {
			out.WriteString("; refused")
		}
		out.WriteString("\n")
	}
	return out.String()
}

func name(host string) string {
	if host == "" {
		return "unplaced"
	}
	return host
}

func pools(t *testing.T, text string) (pools []*Pool) {
	t.Helper()
	targets := map[string]Target{"read-write": ReadWrite, "standby": Standby, "prefer-standby": PreferStandby, "any": Any}
	for line := range strings.Lines(text) {
		w := script.Parse(t, line)
		if w.Verb == "pool" {
			pools = append(pools, &Pool{Host: strings.TrimPrefix(w.Next(), "-"), Writers: w.Has("writers")})
			w.Done()
			continue
		}
		p := pools[len(pools)-1]
		switch w.Verb {
		case "waiter":
			name := w.Next()
			target, ok := targets[w.Next()]
			if !ok {
				t.Fatalf("no target in %q", line)
			}
			p.Waiting = append(p.Waiting, Waiter{Owner: name, Target: target, Turn: script.NextNumber[uint64](w)})
		case "connection":
			p.Connections = append(p.Connections, connection(w))
		default:
			t.Fatalf("%q is not understood", line)
		}
		w.Done()
	}
	return pools
}

func connection(w *script.Words) Connection {
	c := Connection{Owner: w.Next(), Standby: w.Has("standby"), Writes: w.Has("writes"), Reads: w.Has("reads")}
	if who, turn, ok := strings.Cut(w.Text("fenced-for", ""), ":"); ok {
		c.FencedFor = &Waiter{Owner: who}
		fmt.Sscan(turn, &c.FencedFor.Turn)
	}
	if !w.Has("unknown") {
		c.Known = &role.Proof{Identity: role.Identity{Timeline: script.Number(w, "timeline", uint32(1)), SystemID: script.Number(w, "system", uint64(7)), InRecovery: w.Has("recovery")}}
	}
	return c
}

func show(effects []Effect) string {
	var out strings.Builder
	for _, e := range effects {
		out.WriteString(e.Kind.String())
		if e.Waiter != nil {
			fmt.Fprintf(&out, " %s", e.Waiter.Owner)
		}
		if e.Connection != nil {
			fmt.Fprintf(&out, " %s", e.Connection.Owner)
		}
		if e.Pool != nil {
			fmt.Fprintf(&out, " at %s", name(e.Pool.Host))
		}
		out.WriteString("\n")
	}
	return out.String()
}
