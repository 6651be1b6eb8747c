package walhistory

import (
	"testing"
	"time"
)

// goOn lets the new primary b and one standby answer for longer than the grace.
func (w *world) goOn(flushed uint64, standby func()) {
	for range 8 {
		standby()
		w.pass(time.Second)
		w.primary("b", 2, flushed, 9, recovered(100))
	}
}

// What any host holds of the old timeline counts against the fork, whenever it is seen. What it has of the new one never does.
func TestStandbysWitnessTheTail(t *testing.T) {
	promoted := func(w *world, flushed uint64) { w.primary("b", 2, flushed, 9, recovered(100)) }
	for name, story := range map[string]func(w *world){
		"received and not replayed": func(w *world) {
			w.primary("a", 1, 400, 2, synchronous)
			w.standby("c", 1, 100, received(400))
			w.standby("b", 1, 100)
			promoted(w, 900)
			w.tells(300, true)
		},
		"the heir was not seen in recovery": func(w *world) {
			w.primary("a", 1, 400, 2, synchronous)
			w.standby("c", 1, 100, received(400))
			promoted(w, 150)
			w.tells(300, true)
		},
		"the heir is first seen beyond the standby": func(w *world) {
			w.primary("a", 1, 400, 2, synchronous)
			w.standby("c", 1, 400)
			promoted(w, 900)
			w.goOn(900, func() { w.standby("c", 1, 400) })
			w.tells(300, true)
		},
		"the standby is first seen afterwards": func(w *world) {
			w.primary("a", 1, 400, 2, synchronous)
			promoted(w, 150)
			w.tells(300, false)
			w.goOn(150, func() { w.standby("c", 1, 400) })
			w.tells(300, true)
		},
		"the old primary returns as a standby": func(w *world) {
			promoted(w, 150)
			w.goOn(150, func() { w.standby("a", 1, 400, restarted) })
			w.tells(300, true)
		},
		"it returns when the heir has passed it, with more than was told": func(w *world) {
			w.primary("a", 1, 200, 2)
			promoted(w, 900)
			w.tells(100, true)
			w.goOn(900, func() { w.standby("a", 1, 400, restarted) })
			if tail := w.tells(300, true); tail.PreviouslyReportedBytes != 100 {
				w.Errorf("%+v", tail)
			}
		},
		"it returns with commits that waited": func(w *world) {
			w.primary("a", 1, 100, 1, synchronous)
			promoted(w, 150)
			w.goOn(150, func() { w.standby("a", 1, 400, restarted) })
			w.tells(300, false)
		},
		"a follower stalls": func(w *world) {
			promoted(w, 900)
			for _, at := range []uint64{300, 400} {
				w.standby("c", 1, at)
				promoted(w, 900)
			}
			w.goOn(900, func() { w.standby("c", 1, 400) })
			w.tells(0, false)
		},
		"a follower goes on to a third timeline": func(w *world) {
			promoted(w, 150)
			w.goOn(150, func() { w.standby("c", 1, 150) })
			w.goOn(150, func() { w.standby("c", 1, 400) })
			w.tells(0, false)
		},
		"left behind by an earlier failover": func(w *world) {
			promoted(w, 150)
			w.goOn(150, func() { w.standby("c", 1, 400) })
			w.tells(300, true)
			for range 8 {
				w.primary("d", 3, 200, 9, recovered(150))
				w.standby("c", 1, 400)
				w.pass(time.Second)
			}
			w.tells(0, false)
		},
		"checkpoints of an old primary that lives on": func(w *world) {
			promoted(w, 150)
			at := uint64(100)
			w.goOn(150, func() {
				w.writable("a", 1, at, 1)
				at += 100
				w.standby("c", 1, at)
			})
			w.tells(0, false)
		},
		"half a record everywhere": func(w *world) {
			w.primary("a", 1, walPageSize, 2, synchronous)
			w.standby("c", 1, 100, received(walPageSize))
			w.standby("b", 1, 100, received(walPageSize))
			promoted(w, 150)
			w.goOn(150, func() { w.standby("c", 1, 100, received(walPageSize)) })
			w.tells(0, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.primary("a", 1, 100, 1)
			story(w)
		})
	}
}

func TestDelayedStandbyFollows(t *testing.T) {
	w := newWorld(t)
	w.standby("d", 1, 100, received(900))
	w.primary("b", 2, 500, 1, recovered(100))
	w.astray(w.standby("c", 1, 460, received(500)), "")
	w.astray(w.standby("d", 1, 100, received(900)), "left behind") // that is not the primary's WAL
	w.primary("b", 2, 1000, 2)
	w.astray(w.standby("d", 1, 100, received(900)), "left behind")
	w.astray(w.standby("d", 1, 100, received(1000)), "")
}

func TestSwitchOfWALFilesIsNoLostTail(t *testing.T) {
	const fileEnd = 16 << 20
	w := newWorld(t)
	w.primary("a", 1, 100, 1)
	w.standby("c", 1, 100)
	w.pass(time.Minute)
	w.primary("b", 2, 200, 1, recovered(100))
	w.standby("c", 1, fileEnd)
	w.primary("b", 2, 300, 1, inserted(fileEnd+40))
	w.pass(time.Minute)
	w.primary("b", 2, fileEnd, 1, inserted(fileEnd+40))
	w.tells(0, false)
}
