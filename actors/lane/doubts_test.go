package lane

import (
	"io"
	"testing"

	"fencepost/actors/backend"
	"fencepost/actors/shard"
	"fencepost/internal/wire"
)

// The loss of a connection to a standby puts the primary beyond it in no doubt; that of one to the primary does.
func TestOnlyThePrimarysLossesRaiseDoubt(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		r.publish(func(v *shard.View) { v.Standbys = []string{hostB} })
		_, reads := r.holding(Standby)
		_, writes := r.holding(ReadWrite)
		r.on(0, func() {
			reads.OnClosed(nil, io.EOF)
			if n := r.shard.Uncleared(); n != 0 {
				t.Errorf("%d doubts were raised by %s", n, reads.Host())
			}
			writes.OnClosed(nil, io.EOF)
			if n := r.shard.Uncleared(); n != 1 {
				t.Errorf("%d doubts were raised by %s", n, writes.Host())
			}
		})
		r.settle()
		if lost := toldOf[*shard.HostLost](r); len(lost) != 2 || lost[0].Doubts || !lost[1].Doubts {
			t.Errorf("told %+v", lost)
		}
	})
}

// Behind a standstill nothing is passed on of what a client sends that holds a connection for writing, until its server is the primary
// again. If another one is, it never is.
func TestHoldersWaitBehindAStandstill(t *testing.T) {
	inRoles(t, 1, func(r *roles) {
		r.publish(func(v *shard.View) { v.Standbys = []string{hostB} })
		_, reads := r.holding(Standby)
		w, writes := r.holding(ReadWrite)
		query := wire.AppendQuery(nil, "SELECT 1")
		send := func(b *backend.Backend, want bool) {
			t.Helper()
			r.on(0, func() {
				b.Conversation().NoteSent(wire.MsgQuery)
				if b.Write(query) != want {
					t.Errorf("sent to %s: %t", b.Host(), !want)
				}
			})
		}
		queued := func() (n int) { r.on(0, func() { n = writes.Queued() }); return n }
		sleeps := func(on bool) { r.publish(func(v *shard.View) { v.StoodStill, v.Elected = on, "" }) }
		sleeps(true)
		send(writes, false)
		send(reads, true)
		r.settle()
		if queued() != len(query) {
			t.Errorf("%d bytes wait", queued())
		}
		r.publish(func(v *shard.View) { v.StoodStill, v.Elected = false, hostA })
		r.settle()
		if queued() != 0 {
			t.Errorf("%d bytes wait although nothing has changed", queued())
		}
		sleeps(true)
		send(writes, false)
		r.publish(func(v *shard.View) { v.StoodStill, v.Elected = false, hostB })
		if m := get(r.rig, w.cut); m.Backend != writes || queued() != len(query) {
			t.Errorf("%+v, %d bytes wait", m, queued())
		}
	})
}
