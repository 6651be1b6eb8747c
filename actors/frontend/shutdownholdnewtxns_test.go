package frontend

import (
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/shared"
)

func playInBothModes(t *testing.T, story func(l *lost)) {
	for _, mode := range []shared.PoolMode{shared.SessionMode, shared.TransactionMode} {
		play(t, fmt.Sprint(mode), 1, mode, story)
	}
}

// order returns when the sessions have carried it out.
func (w *world) order(m any) {
	w.system.Root.Send(w.parents[0], m)
	time.Sleep(time.Millisecond)
}

// sendsHeldRequest returns the value that the request selects.
func (l *lost) sendsHeldRequest() string {
	tag := l.c.tag()
	l.write(query(sel(tag)))
	l.nothing()
	return tag
}

func (l *lost) getsRow(tag string) {
	if a := l.c.read(1); a.code() != "" || !l.c.verify(simRequest{rows: []string{tag}}, tag, a) {
		l.problem("%s gets %+v", tag, a)
	}
}

func TestHeldRequestRunsAfterTheHold(t *testing.T) {
	playInBothModes(t, func(l *lost) {
		l.goesOn(l.c)
		l.order(&Hold{Clients: HoldEverybody})
		tag := l.sendsHeldRequest()
		l.order(&Hold{Clients: HoldNobody})
		l.getsRow(tag)
	})
}

func TestHeldRequestGetsTheErrorOfADrain(t *testing.T) {
	playInBothModes(t, func(l *lost) {
		l.order(&Hold{Clients: HoldEverybody})
		l.sendsHeldRequest()
		l.order(&Drain{})
		if a := l.c.read(1); a.fatal == nil || a.fatal.Code != "57P01" {
			l.problem("the held request gets %+v", a)
		}
	})
}

func TestHeldRequestCanBeCancelled(t *testing.T) {
	playInBothModes(t, func(l *lost) {
		l.goesOn(l.c)
		l.order(&Hold{Clients: HoldEverybody})
		l.write(query(l.sleep()))
		l.nothing()
		l.c.cancelled = true
		l.system.Root.Send(l.deps.CancelRegistry, &cancelkey.CancelRequest{Key: l.c.key, Done: func() {}})
		if a := l.c.read(1); a.code() != "57014" {
			l.problem("the cancelled request gets %+v", a)
		}
		l.order(&Hold{Clients: HoldNobody})
		l.nothing()
		l.goesOn(l.c)
	})
}

// psycopg would take an error in answer to these Syncs for a failure of the transaction.
func TestHoldLetsATransactionAndItsPipelineEnd(t *testing.T) {
	playInBothModes(t, func(l *lost) {
		l.begin()
		l.order(&Hold{Clients: HoldEverybody})
		l.write(&pgproto3.Parse{Query: "COMMIT"}, &pgproto3.Bind{}, &pgproto3.Describe{ObjectType: 'P'}, &pgproto3.Execute{})
		for i := range 3 {
			l.write(&pgproto3.Sync{})
			if a := l.c.read(1); a.code() != "" || l.c.over {
				l.problem("Sync %d gets %+v", i, a)
			}
		}
		l.sendsHeldRequest()
	})
}

func TestHoldAfterLongTransaction(t *testing.T) {
	play(t, "transaction", 1, shared.TransactionMode, func(l *lost) {
		l.order(&Hold{Clients: HoldAfterLongTransaction})
		l.goesOn(l.c)
		l.goesOn(l.c)
		tag := l.c.tag()
		l.write(query(fmt.Sprintf("SELECT pg_sleep(1.5), '%s'", tag)))
		l.getsRow(tag)
		tag = l.sendsHeldRequest()
		l.order(&ReleaseHeld{})
		l.getsRow(tag)
		l.goesOn(l.c)
	})
}

func TestHoldKeepsAQueuedRequestBack(t *testing.T) {
	scenario(t, 1, 1, func(w *world) {
		queued, running := w.loggedIn(0), w.loggedIn(0)
		defer queued.close()
		defer running.close()
		tag := running.tag()
		running.send(query(fmt.Sprintf("SELECT pg_sleep(0.5), '%s'", tag)))
		time.Sleep(100 * time.Millisecond)
		l := &lost{world: w, c: queued}
		queuedTag := queued.tag()
		l.write(query(sel(queuedTag)))
		time.Sleep(100 * time.Millisecond)
		w.order(&Hold{Clients: HoldAllButLockHolders})
		running.verify(simRequest{rows: []string{tag}}, tag, running.read(1))
		l.nothing()
		w.order(&Hold{Clients: HoldNobody})
		l.getsRow(queuedTag)
	})
}
