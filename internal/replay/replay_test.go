package replay

import (
	"fmt"
	"hash/maphash"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/conversation"
	"fencepost/internal/request"
	"fencepost/internal/wire"
	"fencepost/test/kit/script"
)

// encode reads messages with " + " between them: "Execute SQL" is Parse, Bind and Execute; plain SQL is a Query.
func encode(text string) (p []byte) {
	for part := range strings.SplitSeq(text, " + ") {
		verb, rest, _ := strings.Cut(part, " ")
		all, ok := map[string][]pgproto3.FrontendMessage{
			"nothing": nil, "Sync": {&pgproto3.Sync{}}, "Parse": {&pgproto3.Parse{Query: rest}}, "Fetch": {&pgproto3.Execute{Portal: rest}},
			"Execute": {&pgproto3.Parse{Query: rest}, &pgproto3.Bind{}, &pgproto3.Execute{}},
		}[verb]
		if !ok {
			p = wire.AppendQuery(p, part)
		}
		for _, m := range all {
			p, _ = m.Encode(p)
		}
	}
	return p
}

func row(t *testing.T, line string) string {
	facts, text, _ := strings.Cut(line, ": ")
	w, p := script.Parse(t, facts), encode(text)
	l := Loss{Status: map[string]byte{"autocommit": wire.TxIdle, "transaction": wire.TxOpen, "failed-transaction": wire.TxFailed}[w.Verb],
		Forwarded: w.Has("half-answered"), TooLong: w.Has("too-long"), Stateful: w.Has("session-state"), Ending: w.Has("draining"), Disabled: w.Has("disabled"),
		Cancelled: w.Has("cancelled"), HasTimeout: w.Has("statement-timeout"), Again: w.Has("replayed"), Uncommitted: w.Has("no-commit-sent")}
	w.Done()
	if len(p) == 0 {
		l.Kind = KindNoRequest
	} else if !l.Forwarded && !l.TooLong {
		r := Classifier{Reader: request.NewReader(maphash.MakeSeed())}.Classify(p, len(p), l.Status != wire.TxIdle)
		l.Kind, l.ReliesOnBegin = r.Kind, r.ReliesOnBegin
	}
	d := Decide(l)
	told := [...]string{End: "FATAL #", FailBlock: "lost transaction, #", FailStatement: "ERROR #", Prove: "replayed if proved, else ERROR #",
		Resend: "sent again; ERROR # if no server is available in time", Move: "notices nothing"}[d.Action]
	return fmt.Sprintf("| %s | `%s` | %s | %s |\n", facts, text, strings.Replace(told, "#", d.Outcome.Tell("").Code, 1), d.Reason)
}

// The script's output is a table of docs/dev/failover-internals.md.
func TestMatrix(t *testing.T) {
	page, err := os.ReadFile("../../docs/dev/failover-internals.md")
	if err != nil {
		t.Fatal(err)
	}
	script.Run(t, func() func(*script.Words, string) string {
		return func(_ *script.Words, lines string) (table string) {
			for line := range strings.SplitSeq(lines, "\n") {
				table += row(t, line)
			}
			if !strings.Contains(string(page), table) {
				t.Errorf("docs/dev/failover-internals.md lacks this table:\n%s", table)
			}
			return table
		}
	})
}

func TestJournalAllocatesNothing(t *testing.T) {
	var j Journal
	p, sent := FailoverPolicy{MaxBytes: 100, Transactions: true}, encode("SELECT 1")
	if n := testing.AllocsPerRun(100, func() { j.Reset(); j.BeginRequest(&p, false, false); j.RecordSent(sent); j.RecordAnswers(beginAnswer) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// The client has the answers to the Close messages in front of its request. If a replay sent them again, it would get those twice.
func TestAnsweredClosesAreNotReplayed(t *testing.T) {
	closeStatement, _ := (&pgproto3.Close{ObjectType: 'S', Name: "old"}).Encode(nil)
	read := encode("SELECT 1")
	var j Journal
	j.BeginRequest(&FailoverPolicy{MaxBytes: 100}, false, false)
	j.RecordSent(slices.Concat(closeStatement, encode("Sync"), read))

	j.RecordAnswers(conversation.SplitMessages(nil, wire.AppendReadyForQuery(emptyMessage(wire.MsgCloseComplete), wire.TxIdle)))
	if left, _ := j.CurrentRequest(); !slices.Equal(left, read) || j.AnswerHasBegun() {
		t.Errorf("a replay would send %q; the answer has begun: %t", left, j.AnswerHasBegun())
	}
}

// A server that parses a statement and shows no tree has proved nothing.
func TestProofNeedsItsTree(t *testing.T) {
	p := Proof{Texts: [][]byte{[]byte("SELECT f()\x00\x00\x00")}}
	p.Start()
	if _, against := p.Step(append(wire.AppendReadyForQuery(nil, wire.TxOpen), emptyMessage(wire.MsgParseComplete)...)); against == "" {
		t.Error("proved")
	}
}
