package request

import (
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

func feed(w CommitTracker, all ...pgproto3.FrontendMessage) CommitTracker {
	for _, sent := range all {
		m := message(sent)
		w.NoteSent(m, sqltext.Analyze(m.SQLText(), nil).TxnEffect)
	}
	return w
}

func TestBindThatArrivesInPieces(t *testing.T) {
	whole := encode(bind("", ""))
	for length := wire.HeaderSize; length < len(whole); length++ {
		w := feed(CommitTracker{}, parse("", "SELECT"))
		part, _ := FirstMessage(whole[:length])
		w.NoteSent(part, sqltext.StaysInTxn)
		w = feed(w, execute(""))
		if hasNames := length >= wire.HeaderSize+2; w.MayCommit() == hasNames {
			t.Errorf("after %d bytes: %v", length, w.MayCommit())
		}
	}
}

// What is on its way in a transaction block, and whether it may commit it, or anything else.
func TestUnansweredInABlock(t *testing.T) {
	sync, flush := &pgproto3.Sync{}, &pgproto3.Flush{}
	type all = []pgproto3.FrontendMessage
	for _, c := range []struct {
		what string
		sent all
		want bool
	}{
		{"nothing", nil, false},
		{"a statement", all{query("INSERT INTO t VALUES ('x')")}, false},
		{"COMMIT", all{query("COMMIT")}, true},
		{"a statement and COMMIT", all{query("SELECT 1"), query("COMMIT")}, true},
		{"COMMIT and a statement", all{query("COMMIT"), query("SELECT 1")}, true},
		{"both in one", all{query("SELECT 1; COMMIT")}, true},
		{"ROLLBACK", all{query("SELECT 1"), query("ROLLBACK")}, false},
		{"something behind ROLLBACK", all{query("ROLLBACK"), query("INSERT INTO t VALUES (1)")}, true},
		{"both in one", all{query("ROLLBACK; INSERT INTO t VALUES (1)")}, true},
		{"something behind a savepoint's", all{query("ROLLBACK TO s"), query("SELECT 1")}, false},
		{"a function behind ROLLBACK", all{query("ROLLBACK"), &pgproto3.FunctionCall{}}, true},
		{"a function", all{&pgproto3.FunctionCall{}}, false},
		{"COPY", all{query("COPY t FROM STDIN"), &pgproto3.CopyData{Data: []byte("COMMIT")}, &pgproto3.CopyDone{}}, false},
		{"a batch", all{parse("", "INSERT"), bind("", ""), &pgproto3.Describe{ObjectType: wire.ObjectPortal}, execute(""), sync}, false},
		{"two in a batch", all{parse("", "INSERT"), bind("", ""), execute(""), parse("", "SELECT"), bind("", ""), execute(""), sync}, false},
		{"a batch with COMMIT", all{parse("", "INSERT"), bind("", ""), execute(""), parse("", "COMMIT"), bind("", ""), execute(""), sync}, true},
		{"a batch with ROLLBACK", all{parse("", "ROLLBACK"), bind("", ""), execute(""), sync}, false},
		{"a batch with more behind ROLLBACK", all{parse("", "ROLLBACK"), bind("", ""), execute(""), parse("", "INSERT"), bind("", ""), execute("")}, true},
		{"a batch behind ROLLBACK", all{query("ROLLBACK"), parse("", "INSERT"), bind("", ""), execute("")}, true},
		{"a named statement", all{bind("", "s"), execute("")}, true},
		{"only bound", all{bind("", "s")}, false},
		{"a statement parsed before", all{bind("", ""), execute("")}, true},
		{"a statement parsed before a Sync", all{parse("", "SELECT"), sync, bind("", ""), execute("")}, true},
		{"a statement parsed before a Query", all{parse("", "SELECT"), query("SELECT 1"), bind("", ""), execute("")}, true},
		{"a portal bound before", all{execute("")}, true},
		{"a named portal", all{parse("", "SELECT"), bind("", ""), execute("c")}, true},
		{"a named portal bound now", all{parse("", "SELECT"), bind("c", ""), execute("c")}, true},
		{"the unnamed portal of before", all{parse("", "SELECT"), bind("c", ""), execute("")}, true},
		{"the unnamed portal of a named statement", all{parse("", "SELECT"), bind("", ""), bind("", "s"), execute("")}, true},
		{"one parsed for later", all{parse("s", "COMMIT"), flush}, false},
		{"one parsed and closed", all{&pgproto3.Close{ObjectType: wire.ObjectStatement, Name: "s"}, flush, sync}, false},
	} {
		if got := feed(CommitTracker{}, c.sent...).mayCommit; got != c.want {
			t.Errorf("%s: %v", c.what, got)
		}
	}
	for _, m := range []pgproto3.FrontendMessage{query("SELECT 1"), parse("", "SELECT"), execute(""), &pgproto3.FunctionCall{}} {
		whole := encode(m)
		part, _ := FirstMessage(whole[:len(whole)-1])
		var w CommitTracker
		w.NoteSent(part, sqltext.StaysInTxn)
		if !w.MayCommit() {
			t.Errorf("the beginning of a %T is taken for something", m)
		}
	}
	part, _ := FirstMessage(encode(&pgproto3.CopyData{Data: []byte("xy")})[:6])
	var w CommitTracker
	w.NoteSent(part, sqltext.StaysInTxn)
	if w.MayCommit() {
		t.Error("the beginning of CopyData may commit")
	}
}
