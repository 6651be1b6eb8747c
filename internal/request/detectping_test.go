package request

import (
	"hash/maphash"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/sqltext"
)

func TestPing(t *testing.T) {
	type messages = []pgproto3.FrontendMessage
	const none, empty, one = sqltext.NoPing, sqltext.EmptyPing, sqltext.SelectOnePing
	reader := NewReader(maphash.MakeSeed())
	check := func(want sqltext.PingKind, preparedText string, sent messages) {
		t.Helper()
		var p []byte
		for _, m := range sent {
			p, _ = m.Encode(p)
		}
		if got := reader.DetectPing(p, func([]byte) []byte { return []byte(preparedText) }); got != want {
			t.Errorf("Ping(%q) with the prepared text %q is %v", p, preparedText, got)
		}
	}
	bind, execute, sync := &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}
	for text, want := range map[string]sqltext.PingKind{
		"": empty, ";": empty, "-- ping": empty, "SELECT 1": one, "/* pool */ select\n1 ; -- check": one,
		"SELECT": none, "SELECT 10": none, "SELECT 1 FROM t": none, "SELECT 1; COMMIT": none, "; DELETE FROM t": none, "/* open": none,
	} {
		check(want, "", messages{&pgproto3.Query{String: text}})
		check(want, "", messages{&pgproto3.Parse{Query: text}, bind, &pgproto3.Describe{ObjectType: 'P'}, execute, sync})
		check(want, text+"\x00\x00\x00", messages{&pgproto3.Bind{PreparedStatement: "s"}, execute, sync})
	}
	check(empty, "", messages{sync})

	ping := &pgproto3.Parse{Query: "SELECT 1"}
	for _, other := range []messages{
		{ping, sync},
		{ping, bind, execute},
		{ping, bind, execute, bind, execute, sync},
		{bind, execute, sync},
		{execute, sync},
		{sync, &pgproto3.Query{String: "DELETE FROM t"}},
		{&pgproto3.Terminate{}},
	} {
		check(none, "", other)
	}
}
