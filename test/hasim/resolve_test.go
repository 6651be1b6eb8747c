package hasim

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/commitoutcome"
)

// The histories with resolve_commits: the scenarios that leave commits unanswered, and the controls that the oracle must catch.

var resolveFlag = flag.String("resolve", "", "on or off: resolve_commits; by default on with 4 seeds of 11")

// resolvesByDefault uses a divisor that no other choice by seed does, so that the setting meets all of them.
func resolvesByDefault(seed uint64) bool { return seed%11 < 4 }

var commitScenarios = []scenario{
	{"commits, failover", duringCommits((*process).quickFailover)},
	{"commits, failover", duringCommits((*process).quickFailover)},
	{"commits, switchover", duringCommits((*process).switchover)},
	{"commits, freeze", duringCommits((*process).freezeFailover)},
	{"commits, partition", duringCommits((*process).partitionFailover)},
	{"commits, lost connections", duringCommits((*process).loseSessions)},
	{"commits, crash recovery", duringCommits((*process).recoverInPlace)},
	{"commits, two promotions", duringCommits((*process).failOverTwice)},
	{"commits, restart of the successor", duringCommits((*process).restartSuccessor)},
	{"commits, unseen restart", duringCommits((*process).restartUnseenThenFailOver)},
}

// slowCommit is how long a slow commit takes at most before its record is written, and again after that.
const slowCommit = 200 * time.Millisecond

// duringCommits makes commits slow before a fault, so that it finds some on either side of their commit record.
func duringCommits(fault func(*process)) func(*process) {
	return func(w *process) {
		const lead = 2 * slowCommit
		w.mark(&w.slowCommitsUntil, lead)
		if w.rand.IntN(2) == 0 {
			w.in(lead-w.upTo(20*time.Millisecond), w.vacuum)
		}
		w.in(lead, func() { fault(w) })
		w.last(lead + 3*time.Second)
	}
}

// vacuum writes WAL without a transaction ID. A standby can then pass a receipt's position without learning of its ID.
func (w *world) vacuum() {
	p := w.primary()
	if p == nil {
		return
	}
	w.mu.Lock()
	p.log("a vacuum")
	p.show()
	w.mu.Unlock()
	p.ship()
}

// commitSlowly is world.committed with resolve_commits. It runs on the session's goroutine.
func (s *server) commitSlowly(pid uint32, texts []string) {
	w := s.w
	w.awaitDisk()
	w.mu.Lock()
	hasStopped := s.transactionOf(pid) == nil
	w.mu.Unlock()
	if hasStopped {
		s.pg.Drop(pid)
		return
	}
	w.committed(s, pid, slices.Compact(texts))
	w.awaitDisk()
}

func (w *world) awaitDisk() {
	var delay time.Duration
	w.mu.Lock()
	if time.Now().Before(w.slowCommitsUntil) {
		delay = time.Duration(w.chance.Int64N(int64(slowCommit)))
	}
	w.mu.Unlock()
	pass(delay)
}

// quickPromotion is short enough for clients to wait for two of them.
const quickPromotion = 500 * time.Millisecond

func (w *world) quickFailover() {
	p := w.primary()
	if p == nil {
		return
	}
	p.crash(w.rand.IntN(2) == 0)
	w.failover(w.upTo(quickPromotion), false)
	w.rejoin(p, 2*time.Second+w.upTo(2*time.Second))
}

// loseSessions resets or terminates the clients' connections to a primary that lives on, perhaps without its standbys.
func (w *world) loseSessions() {
	p := w.primary()
	if p == nil {
		return
	}
	if w.rand.IntN(2) == 0 {
		w.mark(&w.severed, w.upTo(3*time.Second))
	}
	w.trace("event", "%s loses its sessions", p)
	if w.rand.IntN(2) == 0 {
		p.pg.KillUser("u")
		return
	}
	p.link.breakAll()
}

// recoverInPlace crashes the primary. If only one of its processes has crashed, it keeps its start time.
func (w *world) recoverInPlace() {
	p := w.primary()
	if p == nil {
		return
	}
	p.crash(w.rand.IntN(2) == 0)
	if w.rand.IntN(2) == 0 {
		p.start(w.upTo(quickPromotion), false, 0)
		return
	}
	w.in(w.upTo(quickPromotion), func() {
		if l, _ := p.state(); l == dead {
			p.change(func() { p.life = alive })
			p.link.set(func(l *link) { l.dead = false })
			w.trace("event", "recovered %s", p)
		}
	})
}

func (w *world) failOverTwice() { w.failOverAnd(w.quickFailover) }

func (w *world) restartSuccessor() { w.failOverAnd(w.recoverInPlace) }

// failOverAnd has a second fault hit the new primary at about the time when Fencepost finds it.
func (w *world) failOverAnd(fault func()) {
	p, list := w.primary(), w.standbys()
	if p == nil || len(list) == 0 {
		return
	}
	p.crash(false)
	w.in(w.upTo(quickPromotion), func() {
		list[0].promote(false)
		for _, s := range list[1:] {
			if !s.forks(list[0]) {
				s.streamFrom(list[0])
			}
		}
		if list[0].outOfRecovery() {
			list[0].ship()
		}
		w.in(w.upTo(50*time.Millisecond), fault)
	})
	w.rejoin(p, 2*time.Second+w.upTo(2*time.Second))
}

// restartUnseenThenFailOver has the primary use IDs and WAL positions again out of Fencepost's reach, and send them to its successor.
func (w *world) restartUnseenThenFailOver() {
	p := w.primary()
	if p == nil {
		return
	}
	p.partition(true, true)
	w.recoverInPlace()
	fed := retryInterval + w.upTo(time.Second)
	w.in(fed, w.quickFailover)
	w.in(fed+time.Second, func() { w.reunite(p) })
	w.last(fed + 2*time.Second)
}

// anyInsert is an INSERT, sometimes into the unlogged table.
func (c *client) anyInsert(text string) string {
	if c.w.plan.hasUnloggedTable && c.r.IntN(3) == 0 {
		return "INSERT INTO u VALUES ('" + text + "')"
	}
	return insert(text)
}

// writeInTransaction sometimes writes twice, so that a transaction's first WAL record can follow its receipt.
func (c *client) writeInTransaction(text string) answers {
	a := c.ask(&pgproto3.Query{String: c.anyInsert(text)})
	hasWorked := a.err == nil && !a.over
	if hasWorked && c.w.resolves && c.r.IntN(3) == 0 {
		return c.ask(&pgproto3.Query{String: c.anyInsert(text)})
	}
	return a
}

// commitRequest is a COMMIT by either protocol.
func (c *client) commitRequest() []pgproto3.FrontendMessage {
	if c.w.resolves && c.r.IntN(3) == 0 {
		return []pgproto3.FrontendMessage{&pgproto3.Parse{Query: "COMMIT"}, &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}}
	}
	return []pgproto3.FrontendMessage{&pgproto3.Query{String: "COMMIT"}}
}

// wrongJudges each leave out a rule of decision 0024. seed is the first history of the scenario that shows it.
var wrongJudges = []struct {
	name, scenario string
	seed           uint64
	shows          string
	judge          commitoutcome.DecideFunc
}{
	{"the status alone", "commits, failover", 10, "the answering primary", believeStatus},
	{"every table is logged", "commits, failover", 127, "the answering primary",
		func(c commitoutcome.InDoubtTransaction, f commitoutcome.StatusReport, t commitoutcome.ContinuityEvidence) commitoutcome.Verdict {
			f.TableIsLogged = true
			return commitoutcome.Decide(c, f, t)
		}},
	{"any WAL receiver will do", "commits, unseen restart", 13, "the answering primary",
		func(c commitoutcome.InDoubtTransaction, f commitoutcome.StatusReport, t commitoutcome.ContinuityEvidence) commitoutcome.Verdict {
			t.ReceivedWAL = commitoutcome.WALRangeOfOneStream{To: f.Run.RecoveryEndLSN, Upstream: c.LostRun}
			return commitoutcome.Decide(c, f, t)
		}},
	{"a visible commit is replicated", "commits, lost connections", 5, "no synchronous standby has it",
		func(c commitoutcome.InDoubtTransaction, f commitoutcome.StatusReport, t commitoutcome.ContinuityEvidence) commitoutcome.Verdict {
			f.HasSyncStandbys = false
			return commitoutcome.Decide(c, f, t)
		}},
	{"a promotion loses every commit", "commits, failover", 6, "was written by",
		func(c commitoutcome.InDoubtTransaction, f commitoutcome.StatusReport, t commitoutcome.ContinuityEvidence) commitoutcome.Verdict {
			c.Receipt.InsertLSN = f.Run.RecoveryEndLSN
			return commitoutcome.Decide(c, f, t)
		}},
}

func believeStatus(_ commitoutcome.InDoubtTransaction, f commitoutcome.StatusReport, _ commitoutcome.ContinuityEvidence) commitoutcome.Verdict {
	if f.Status == commitoutcome.StatusCommitted {
		return commitoutcome.Verdict{Result: commitoutcome.Committed}
	}
	return commitoutcome.Verdict{Result: commitoutcome.NotCommitted}
}

// Each wrong judge is caught, in a history that is clean with the right one.
func TestWrongJudgesAreCaught(t *testing.T) {
	controls := wrongJudges
	if testing.Short() {
		controls = controls[:1]
	}
	for _, control := range controls {
		t.Run(control.name, func(t *testing.T) {
			for n := range uint64(spare) {
				s := setup{seed: control.seed + n, only: control.scenario, resolves: true, judge: control.judge}
				problems := strings.Join(play(t, s, false).problems, "\n")
				if strings.Contains(problems, control.shows) {
					t.Logf("caught with seed %d: %s", s.seed, problems)
					s.judge = nil
					right := play(t, s, false)
					right.report(t)
					return
				}
			}
			t.Errorf("not caught within %d histories", spare)
		})
	}
}
