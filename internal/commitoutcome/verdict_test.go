package commitoutcome

import (
	"strconv"
	"testing"
	"time"

	"fencepost/internal/role"
	"fencepost/internal/sqltext"
	"fencepost/test/kit/script"
)

// TestScripts plays testdata. Each command has a player of its own, in this file or in receiptexchange_test.go.
func TestScripts(t *testing.T) {
	script.Run(t, func() func(*script.Words, string) string {
		return func(command *script.Words, lines string) string {
			if command.Verb == "client" {
				return playClient(command, lines)
			}
			p := failoverPlayer{clock: script.Clock{Now: script.Start}}
			p.begin()
			return p.clock.Lines(command, lines, 10*time.Millisecond, p.play)
		}
	})
}

// failoverPlayer has a primary that was started at 1 and writes on timeline 1, and a standby that was started at 2.
type failoverPlayer struct {
	clock   script.Clock
	witness FailoverHistory
	lost    InDoubtTransaction
	present PrimaryRun
}

// begin shows the primary at position 50, with one WAL sender.
func (p *failoverPlayer) begin() {
	o := role.Observation{Host: "a", Verdict: role.Writable, Started: time.UnixMicro(1), Timeline: 1}
	o.PrimarySenders = 1
	o.Flushed = 50
	p.witness.RecordProbe(o, false)
}

func number(w *script.Words, key string, without uint64) uint64 {
	n, err := strconv.ParseUint(w.Text(key, strconv.FormatUint(without, 10)), 10, 64)
	if err != nil {
		w.T.Fatal(err)
	}
	return n
}

func (p *failoverPlayer) play(w *script.Words) []string {
	switch w.Verb {
	case "standby":
		o := p.probe(w, role.Host(w.Text("host", "b")), 2)
		o.Senders = script.Number(w, "senders", 0)
		o.Verdict = role.InRecovery
		o.Timeline = uint32(number(w, "timeline", 1))
		o.LSN = number(w, "at", 0)
		o.Receiver = uint32(number(w, "receiver", 7))
		p.witness.RecordProbe(o, w.Has("forked"))
	case "promoted":
		p.writes(w, p.probe(w, "b", 2), 2)
	case "primary":
		p.writes(w, p.probe(w, "a", 1), 1)
	case "receipt":
		p.takeReceipt(w)
	case "ask":
		return p.ask(w)
	default:
		w.T.Fatalf("unknown verb %s", w.Verb)
	}
	return nil
}

func (p *failoverPlayer) probe(w *script.Words, host role.Host, started uint64) role.Observation {
	return role.Observation{
		Host:     host,
		Started:  time.UnixMicro(int64(number(w, "started", started))),
		Dialled:  time.UnixMicro(int64(number(w, "connection", 1))),
		Asked:    p.clock.Now,
		Answered: p.clock.Now,
	}
}

func (p *failoverPlayer) writes(w *script.Words, o role.Observation, timeline uint64) {
	o.Verdict = role.Writable
	o.Timeline = uint32(number(w, "timeline", timeline))
	o.Recovered = number(w, "end", 0)
	o.Flushed = number(w, "flushed", 50)
	o.PrimarySenders = script.Number(w, "senders", 1)
	o.SystemID = number(w, "cluster", 0)
	p.present = primaryRunOf(o)
	if !w.Has("unseen") {
		p.witness.RecordProbe(o, false)
	}
}

func (p *failoverPlayer) takeReceipt(w *script.Words) {
	p.lost = InDoubtTransaction{LostRun: PrimaryRun{StartedMicros: 1, Timeline: 1}, CommitWasSent: !w.Has("held-back"), MayUseTemporaryTables: w.Has("temporary")}
	p.lost.Receipt = Receipt{XID: number(w, "id", 700), InsertLSN: number(w, "at", 100), SyncLevel: parseLevel([]byte(w.Text("level", "on")))}
	p.lost.ReceiptRequestedAt = p.clock.Now
	p.lost.ReceiptCoversAllWrites = w.Has("complete")
	if w.Has("takes-id") {
		p.lost.Risks |= MayAssignXID
	}
	if w.Has("unknown-code") {
		p.lost.DistrustCatalog()
	}
	if w.Has("acts-outside") {
		p.lost.Risks |= HasExternalEffects
	}
	if w.Has("notifies") {
		p.lost.Risks |= MayWorkAtCommit
	}
}

func (p *failoverPlayer) ask(w *script.Words) []string {
	statuses := map[string]XactStatus{"committed": StatusCommitted, "aborted": StatusAborted, "open": StatusInProgress, "forgotten": ""}
	findings := StatusReport{
		Run:                  p.present,
		PostmasterStart:      p.clock.Now.Add(-time.Duration(number(w, "uptime", 0)) * time.Second),
		Status:               statuses[w.Next()],
		HasSyncStandbys:      w.Has("synchronous"),
		TableIsLogged:        !w.Has("no-logged-table"),
		HasUnloggedTables:    w.Has("has-unlogged"),
		HasForeignTables:     w.Has("has-foreign"),
		HasUnknownExtension:  w.Has("has-citus"),
		HasExternalCode:      w.Has("has-dblink"),
		HasRules:             w.Has("has-rules"),
		MaxFunctionSyncLevel: parseLevel([]byte(w.Text("code-sets", "off"))),
	}
	verdict := Decide(p.lost, findings, p.witness.EvidenceFor(p.present, p.lost.LostRun, p.lost.ReceiptRequestedAt))
	text := verdict.Result.String()
	if verdict.Result == CommittedLocally {
		text += ", awaits " + verdict.SyncLevel.String()
	}
	if verdict.Reason != "" {
		text += ": " + verdict.Reason
	}
	return []string{text}
}

func describe(text []byte) Statement {
	facts := sqltext.Analyze(text, nil)
	return ClassifyStatement(sqltext.AnalyzeWrites(text, facts), facts, CalledCode{})
}

func TestDescribe(t *testing.T) {
	for sql, want := range map[string]struct {
		class StatementClass
		table string
	}{
		`insert into s . "Big_1" values (1)`:                             {ClassWrite, "Big_1"},
		`/* x */ UPDATE ONLY Orders SET a = 1`:                           {ClassWrite, "orders"},
		`delete from "it's"`:                                             {ClassWrite, ""},
		`merge into d.s.t using u on true`:                               {ClassWrite, "t"},
		`with x as (delete from u) update t set a = 1`:                   {ClassWrite, ""},
		`insert into t values (1); delete from u`:                        {ClassWrite, ""},
		`insert into t values (1) on conflict (a) do select returning a`: {ClassWrite, ""},
		`insert into t select 1 on conflict (a) do update set a = 2`:     {ClassWrite, "t"},
		`select f()`:                                    {ClassWrite, ""},
		`create unique index on t (a)`:                  {ClassWrite, ""},
		`create index concurrently on t (a)`:            {ClassSpecialWrite, ""},
		`alter table t detach partition p concurrently`: {ClassSpecialWrite, ""},
		`delete from t; vacuum`:                         {ClassSpecialWrite, ""},
		`call p()`:                                      {ClassSpecialWrite, ""},
		`lock t`:                                        {ClassSpecialWrite, ""},
		`copy t from stdin`:                             {ClassSpecialWrite, ""},
		`select count(*) from t`:                        {ClassRead, ""},
		`rollback to a`:                                 {ClassUtility, ""},
		`discard all`:                                   {ClassUtility, ""},
		`delete from t; commit`:                         {ClassUnknown, ""},
		`commit and chain`:                              {ClassUnknown, ""},
	} {
		got := describe([]byte(sql))
		if got.Class != want.class || got.Table.String() != want.table {
			t.Errorf("%s: class %d and table %q, want %+v", sql, got.Class, got.Table, want)
		}
	}
}
