package request_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
	"fencepost/test/kit/fakepg"
)

// Whatever is sent in a block: if a server commits any of it, that was foreseen at every moment before.
func TestNoCommitIsOverlooked(t *testing.T) {
	committed, foreseen, sequences := 0, 0, fakepg.Seeds(20000)
	for seed := range uint64(sequences) {
		r := rand.New(rand.NewPCG(seed, 21))
		var commits bool
		inBlock, ran := true, false
		e := fakepg.NewEngine(func(m pgproto3.BackendMessage) {
			switch m := m.(type) {
			case *pgproto3.CommandComplete:
				tag := string(m.CommandTag)
				commits = commits || tag == "COMMIT"
				ran = ran || !inBlock && tag != "ROLLBACK" && tag != "BEGIN"
				if tag == "ROLLBACK" {
					inBlock = false
				}
			case *pgproto3.ErrorResponse:
				ran = false
			case *pgproto3.ReadyForQuery:
				commits = commits || ran && m.TxStatus == wire.TxIdle
				inBlock, ran = m.TxStatus != wire.TxIdle, false
			}
		})
		// From before: an unnamed statement and a named one that commit, and a portal in the block.
		for _, m := range []pgproto3.FrontendMessage{&pgproto3.Parse{Name: "begin", Query: "BEGIN"}, &pgproto3.Parse{Name: "s", Query: "COMMIT"}, &pgproto3.Parse{Query: "COMMIT"},
			&pgproto3.Bind{PreparedStatement: "begin"}, &pgproto3.Execute{}, &pgproto3.Bind{DestinationPortal: "c", PreparedStatement: "s"}, &pgproto3.Bind{}, &pgproto3.Sync{}} {
			e.Handle(m)
		}
		if e.Status() != wire.TxOpen {
			t.Fatalf("the block has status %c", e.Status())
		}
		commits, inBlock, ran = false, true, false
		var u request.CommitTracker
		var sent []string
		for range 1 + r.IntN(4) {
			for _, m := range inBlockSends(r) {
				sent = append(sent, fmt.Sprintf("%T %v", m, m))
				encoded, _ := m.Encode(nil)
				message, _ := request.FirstMessage(encoded)
				u.NoteSent(message, sqltext.Analyze(message.SQLText(), nil).TxnEffect)
				e.Handle(m)
				if commits && !u.MayCommit() {
					t.Fatalf("seed %d: a server commits\n%s", seed, strings.Join(sent, "\n"))
				}
			}
		}
		if commits {
			committed++
		}
		if u.MayCommit() {
			foreseen++
		}
	}
	if committed < sequences/10 || committed > sequences*9/10 || foreseen > sequences*9/10 {
		t.Errorf("of %d sequences %d commit and %d may: that shows little", sequences, committed, foreseen)
	}
}

func inBlockSends(r *rand.Rand) []pgproto3.FrontendMessage {
	switch r.IntN(8) {
	case 0:
		return []pgproto3.FrontendMessage{&pgproto3.Bind{PreparedStatement: []string{"", "s"}[r.IntN(2)]}}
	case 1:
		return []pgproto3.FrontendMessage{&pgproto3.Execute{Portal: []string{"", "c"}[r.IntN(2)]}}
	case 2, 3:
		return []pgproto3.FrontendMessage{&pgproto3.Query{String: "SELECT 'x'"}}
	}
	return fakepg.Random(r, "x")
}
