package priority

import (
	"fmt"
	"hash/maphash"
	"testing"

	"fencepost/internal/monotime"
	"fencepost/test/kit/script"
)

// scene is one congestion with one shortlist, driven by text. A KIND is app=NAME, statement=NAME and prepares; each may be left out.
//
//	new
//	run                        one line each:
//	  +100ms                   time passes
//	  wait CLIENT KIND         it joins the queue
//	  serve CLIENT             it gets a connection in order
//	  overtake                 a connection for quick clients is free; answered by who gets it
//	  end CLIENT [unfinished]  answered by the loan
//	  give-up CLIENT
//	  judge KIND               answered by the standing
//	  doomed CLIENT            answered by whether the newest goes before it
type scene struct {
	script.Clock
	congestion Congestion
	shortlist  CandidateList[*client]
	clients    map[string]*client
}

type client struct {
	name  string
	waits bool
	run   TransactionRun
}

func (c *client) StillWaits() bool { return c.waits }

func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		s := &scene{}
		return func(w *script.Words, lines string) string {
			if w.Verb == "new" {
				*s = scene{Clock: script.Clock{Now: script.Start}, clients: map[string]*client{}}
				return ""
			}
			return s.Lines(w, lines, 0, s.line)
		}
	})
}

var seed = maphash.MakeSeed()

func kindOf(w *script.Words) TransactionKind {
	kind := TransactionKind{ApplicationHash: maphash.String(seed, w.Text("app", "")), OnlyPrepares: w.Has("prepares")}
	if statement := w.Text("statement", ""); statement != "" {
		kind.StatementHash = maphash.String(seed, statement)
	}
	return kind
}

func (s *scene) line(w *script.Words) []string {
	now, c := monotime.FromTime(s.Now), &s.congestion
	begin := func(x *client) {
		x.waits = false
		x.run.Started = now
		c.BeginRun(&x.run)
	}
	switch w.Verb {
	case "wait":
		x := &client{name: w.Next(), waits: true, run: TransactionRun{Kind: kindOf(w), Enqueued: now}}
		s.clients[x.name] = x
		s.shortlist.Add(now, c, Candidate[*client]{x, x.run.Kind, now})
	case "serve":
		begin(s.clients[w.Next()])
	case "overtake":
		next, standing := s.shortlist.Next(now, c)
		if standing == Ordinary {
			return []string{"nobody"}
		}
		next.Waiter.run.Overtook = true
		next.Waiter.run.IsTrial = standing == Untried
		begin(next.Waiter)
		return []string{fmt.Sprintf("%s (%s)", next.Waiter.name, standing)}
	case "end":
		if until := c.EndRun(now, &s.clients[w.Next()].run, !w.Has("unfinished")); until != 0 {
			return []string{fmt.Sprint("lent for ", until.Sub(now))}
		}
	case "give-up":
		x := s.clients[w.Next()]
		if x.waits {
			x.waits = false
			c.NoteGaveUpWaiting(now, x.run.Enqueued)
		} else {
			c.NoteGaveUpRunning(now, &x.run)
		}
	case "judge":
		return []string{c.Classify(now, kindOf(w)).String()}
	case "doomed":
		return []string{fmt.Sprint(c.IsLikelyToGiveUp(now, s.clients[w.Next()].run.Enqueued))}
	default:
		w.T.Fatalf("unknown line %q", w.Verb)
	}
	return nil
}

func TestOnlyTheLatestKindsAreRemembered(t *testing.T) {
	var p quickKindSet
	steady := TransactionKind{StatementHash: 1}
	for i := range uint64(100 * minRememberedKinds) {
		p.noteQuick(TransactionKind{ApplicationHash: i})
		if i%(minRememberedKinds/2) == 0 {
			p.noteQuick(steady)
		}
		if n := len(p.recent) + len(p.older); n > 2*minRememberedKinds || !p.has(steady) {
			t.Fatalf("after %d kinds, %d are kept, and the steady one: %t", i, n, p.has(steady))
		}
	}
}
