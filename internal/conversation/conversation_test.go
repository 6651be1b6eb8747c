package conversation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"fencepost/internal/wire"
)

// The scripts in testdata say what a client sends and a server answers, one token a message: ">Q" sent, "<T" received,
// "<Z:I" ReadyForQuery. After every token the state is printed.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "run" {
				return fmt.Sprintf("unknown command %q", d.Cmd)
			}
			var tr Conversation
			tr.Reset()
			var out strings.Builder
			for _, tok := range strings.Fields(d.Input) {
				var ok bool
				switch {
				case tok[0] == '>':
					ok = tr.NoteSent(tok[1])
				case strings.HasPrefix(tok, "<Z:"):
					ok = tr.NoteReadyForQuery(tok[3])
				default:
					ok = tr.MatchAnswerToPending(tok[1])
				}
				fmt.Fprintf(&out, "%-5s %s\n", tok, state(&tr))
				if !ok {
					out.WriteString("refused\n")
					break
				}
			}
			return out.String()
		})
	})
}

func state(t *Conversation) string {
	s := fmt.Sprintf("open=%d status=%c", t.PendingCount(), t.TxStatus())
	for _, f := range []struct {
		name string
		on   bool
	}{{"unsynced", t.unsynced}, {"skipping", t.skipping}, {"copying-in", t.CopyingIn()}, {"lost-track", t.CannotMatchAnswers()}, {"may-owe-ready", t.MaySendExtraReadyForQuery()}, {"idle", t.Idle()}} {
		if f.on {
			s += " " + f.name
		}
	}
	return s
}

// A pause does not wait for a connection that only streams WAL. So one that may run SQL must not count as such.
func TestOnlyStreams(t *testing.T) {
	for name, c := range map[string]struct {
		sentAfterTheStart string
		want              bool
	}{
		"feedback":                    {"dd", true},
		"the end of the stream":       {"dc", true},
		"a Query":                     {"cQ", false},
		"a COPY's data after a Query": {"cQd", false},
	} {
		var conversation Conversation
		conversation.Reset()
		conversation.NoteSent(wire.MsgQuery)
		conversation.MatchAnswerToPending(wire.MsgCopyBothResponse)
		for _, messageType := range []byte(c.sentAfterTheStart) {
			conversation.NoteSent(messageType)
		}
		if got := conversation.OnlyStreamsReplication(); got != c.want {
			t.Errorf("after %s: %t", name, got)
		}
	}
}

func TestQueueKeepsOrderAcrossSizes(t *testing.T) {
	var q pendingQueue
	var want []PendingMessage
	for round := range 200 {
		for i := range round % 37 {
			m := PendingMessage{Type: byte(round + i)}
			if i%5 == 0 {
				q.pushFront(m)
				want = slices.Insert(want, 0, m)
			} else {
				q.push(m)
				want = append(want, m)
			}
		}
		for range min(round%31, len(want)) {
			if q.len() != len(want) || q.at(0) != want[0] || q.last() != want[len(want)-1] {
				t.Fatalf("round %d: %d messages from %v to %v, want %v", round, q.len(), q.at(0), q.last(), want)
			}
			q.pop()
			want = want[1:]
		}
	}
}

func BenchmarkSimpleQuery(b *testing.B) {
	var t Conversation
	t.Reset()
	b.ReportAllocs()
	for b.Loop() {
		t.NoteSent(wire.MsgQuery)
		t.MatchAnswerToPending(wire.MsgRowDescription)
		t.MatchAnswerToPending(wire.MsgDataRow)
		t.MatchAnswerToPending(wire.MsgCommandComplete)
		t.NoteReadyForQuery(wire.TxIdle)
		if !t.Idle() {
			b.Fatal("not idle")
		}
	}
}
