package lane

import (
	"testing"
	"time"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/actors/shard"
)

// slowOwnQueries start a query of Fencepost's own on the pool's only connection. The server answers it when answer is called.
var slowOwnQueries = map[string]func(r *roles) (b *backend.Backend, answer func()){
	"reset query": func(r *roles) (*backend.Backend, func()) {
		r.spec.ResetQuery = "SELECT pg_sleep(25), 'x'"
		client, b := r.holding(ReadWrite)
		client.give(b, pool.Dirty)
		return b, func() { r.sleep(25 * time.Second) }
	},
	"fence": func(r *roles) (*backend.Backend, func()) {
		client, b := r.holding(ReadWrite)
		client.give(b, pool.Clean)
		r.settle()
		endDoubt := r.doubt()
		release := r.hosts[hostA].hold()
		client.ask()
		return b, func() {
			release()
			r.settle()
			endDoubt()
		}
	},
	"loan": func(r *roles) (*backend.Backend, func()) {
		borrower, b := r.holding(ReadWrite)
		borrower.give(b, pool.Clean)
		r.settle()
		r.system.Root.Send(borrower.lane, &Borrow{From: borrower.pid, Host: hostA})
		borrower.take()
		return b, func() {
			r.on(0, func() { b.EndLease(backend.StateLeftByHolder{}) })
			r.system.Root.Send(borrower.lane, &Return{Backend: b, Condition: pool.Clean})
		}
	},
}

func TestSlowOwnQueryKeepsItsConnection(t *testing.T) {
	for name, start := range slowOwnQueries {
		t.Run(name, func(t *testing.T) {
			inRoles(t, 1, func(r *roles) {
				r.spec = r.newSpec(1)
				b, answer := start(r)
				r.sleep(20 * time.Second)
				answer()
				if _, next := r.holding(ReadWrite); next != b {
					t.Error("the connection was replaced")
				}
			})
		})
	}
}

func TestSlowOwnQueryDelaysNoOperator(t *testing.T) {
	for name, start := range slowOwnQueries {
		for command, verb := range map[string]Verb{"PAUSE": Pause, "RECONNECT": Reconnect} {
			t.Run(name+"/"+command, func(t *testing.T) {
				inRoles(t, 1, func(r *roles) {
					r.spec = r.newSpec(1)
					_, answer := start(r)
					defer answer()
					r.settle()
					r.control(0, verb)
					r.sleep(2500 * time.Millisecond)
					if n := r.unfinished(verb); n != 0 {
						t.Errorf("%s waits for %d connections", command, n)
					}
				})
			})
		}
	}
}

func TestSlowOwnQueryDelaysNoSwitchover(t *testing.T) {
	for name, start := range slowOwnQueries {
		t.Run(name, func(t *testing.T) {
			inRoles(t, 1, func(r *roles) {
				r.spec = r.newSpec(1)
				_, answer := start(r)
				defer answer()
				r.settle()
				r.elect("")
				r.publish(func(v *shard.View) { v.Why = shard.WhySwitchover })
				r.sleep(2500 * time.Millisecond)
				if n := r.state(hostA, pool.Leased) + r.state(hostA, pool.Cleaning); n != 0 {
					t.Errorf("SWITCHOVER waits for %d connections", n)
				}
			})
		})
	}
}

func TestSlowOwnQueryDelaysNoClientOfAPoolWithRoom(t *testing.T) {
	for name, start := range slowOwnQueries {
		t.Run(name, func(t *testing.T) {
			inRoles(t, 1, func(r *roles) {
				r.spec = r.newSpec(2)
				_, answer := start(r)
				defer answer()
				r.settle()
				client := r.with(ReadWrite)
				client.ask()
				r.sleep(1500 * time.Millisecond)
				if n := r.used(hostA); n != 2 {
					t.Errorf("the pool has %d connections", n)
				}
			})
		})
	}
}
