package codeguard

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/conversation"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

type fixedClock struct{ now monotime.Time }

func (c *fixedClock) Now() monotime.Time { return c.now }

// process plays the server's side of the guard.
type process struct {
	fixedClock
	guard    Guard
	counts   counts
	checksum string
	// hasChanged is set until the guard has seen a change of a function or a relation.
	hasChanged bool
}

func startProcess(t *testing.T) *process {
	p := &process{fixedClock: fixedClock{monotime.Time(time.Hour)}, counts: counts{checksums: 1}, checksum: "7"}
	p.guard.Bind(p)
	p.guard.Start([][][]byte{{[]byte("42")}, {[]byte(p.checksum)}, p.countsRow()}, 42, 18)
	if !p.guard.Works() || p.guard.CatalogNeededSince() != p.now {
		t.Fatal("a new connection must need a catalog from after its login")
	}
	return p
}

func (p *process) countsRow() [][]byte {
	after := 0
	if p.hasChanged {
		after = 1
	}
	p.hasChanged = false
	return bytes.Fields(fmt.Append(nil, p.counts.checksums, p.counts.commonLoads, p.counts.rareLoads, 0, 0, 0, after))
}

func (p *process) answer(messages ...pgproto3.BackendMessage) {
	for _, m := range append(messages, &pgproto3.ReadyForQuery{TxStatus: wire.TxIdle}) {
		encoded, _ := m.Encode(nil)
		p.guard.Answered(new(conversation.NewAnswer(encoded)))
	}
}

// run answers one run of the guard, and reports whether it has included the checksum.
func (p *process) run() (hasChecksum bool) {
	p.now = p.now.Add(time.Millisecond)
	hasChecksum = bytes.Contains(p.guard.AppendRun(nil, Options{}), statements[checksumStatement].run)
	var rows []pgproto3.BackendMessage
	if hasChecksum {
		p.counts.checksums++
		rows = append(rows, &pgproto3.DataRow{Values: [][]byte{[]byte(p.checksum)}})
	}
	p.answer(append(rows, &pgproto3.DataRow{Values: p.countsRow()})...)
	return hasChecksum
}

func TestVerdicts(t *testing.T) {
	change := func(p *process) { p.hasChanged = true }
	changeCast := func(p *process) { p.checksum = "8" }
	load := func(p *process) { p.counts.commonLoads++ }
	loadCast := func(p *process) { p.counts.rareLoads++ }
	flush := func(p *process) { p.counts = counts{} }
	pause := func(p *process) { p.now = p.now.Add(time.Second) }
	guard := func(p *process) { p.run() }
	for name, c := range map[string]struct {
		events     []func(*process)
		wantRuns   int
		wantsAlarm bool
	}{
		"nothing":                         {nil, 1, false},
		"cold cache":                      {[]func(*process){load}, 1, false},
		"cold cache of casts":             {[]func(*process){loadCast}, 2, false},
		"another session's table":         {[]func(*process){change}, 1, false},
		"load after a change":             {[]func(*process){change, load}, 1, true},
		"load long after a change":        {[]func(*process){change, guard, guard, load}, 1, true},
		"new cast":                        {[]func(*process){changeCast, loadCast}, 2, true},
		"unexpected flush":                {[]func(*process){flush}, 2, false},
		"expected flush":                  {[]func(*process){pause, flush}, 1, false},
		"flush hides a load":              {[]func(*process){change, load, pause, flush}, 1, true},
		"flush hides the load of a cast":  {[]func(*process){changeCast, loadCast, flush}, 2, true},
		"two flushes without a checksum":  {[]func(*process){flush, guard, changeCast, flush}, 1, true},
		"flush is expected, but not done": {[]func(*process){change, pause}, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := startProcess(t)
			before := p.guard.CatalogNeededSince()
			for _, event := range c.events {
				event(p)
			}
			runs := 1
			for p.run(); !p.guard.IsDecided() && runs < 5; runs++ {
				p.run()
			}
			if hasAlarm := p.guard.CatalogNeededSince() > before; hasAlarm != c.wantsAlarm || runs != c.wantRuns {
				t.Errorf("alarm %v after %d runs, want %v after %d", hasAlarm, runs, c.wantsAlarm, c.wantRuns)
			}
			if p.counts.checksums == 1 && p.run() {
				t.Error("the checksum runs again right after a flush")
			}
		})
	}
}

func TestFailures(t *testing.T) {
	for code, want := range map[string]struct{ hasAlarm, works bool }{
		pgerr.QueryCanceled:         {true, true},
		pgerr.InvalidStatementName:  {true, true},
		pgerr.InsufficientPrivilege: {true, false},
		pgerr.InFailedTransaction:   {false, true},
	} {
		p := startProcess(t)
		before := p.guard.CatalogNeededSince()
		p.now = p.now.Add(time.Millisecond)
		p.answer(&pgproto3.ErrorResponse{Severity: "ERROR", Code: code})
		if hasAlarm := p.guard.CatalogNeededSince() > before; hasAlarm != want.hasAlarm || p.guard.Works() != want.works {
			t.Errorf("%s: alarm %v, works %v", code, hasAlarm, p.guard.Works())
		}
		if !bytes.Contains(p.guard.AppendRun(nil, Options{}), statements[countsStatement].prepare) {
			t.Errorf("%s: the statement is not prepared again", code)
		}
	}
}

func TestGuardDoesNotWorkBehindAProxy(t *testing.T) {
	g := Guard{clock: new(fixedClock)}
	rows, _ := QuietRows(LoginQuery(false), 42, new(int))
	if g.Start(rows, 43, 18); g.Works() {
		t.Error("the guard works although the process ID differs")
	}
}
