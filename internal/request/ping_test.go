package request

import (
	"hash/maphash"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
)

func TestIsPing(t *testing.T) {
	type messages = []pgproto3.FrontendMessage
	reader := NewReader(maphash.MakeSeed())
	check := func(want bool, preparedText string, sent messages) {
		t.Helper()
		var p []byte
		for _, m := range sent {
			p, _ = m.Encode(p)
		}
		if got := reader.IsPing(p, func([]byte) []byte { return []byte(preparedText) }); got != want {
			t.Errorf("IsPing(%q) with the prepared text %q is %v", p, preparedText, got)
		}
	}
	bind, execute, sync := &pgproto3.Bind{}, &pgproto3.Execute{}, &pgproto3.Sync{}
	for text, want := range map[string]bool{
		"": true, ";": true, "-- ping": true, "SELECT 1": true, "/* pool */ select\n1 ; -- check": true,
		"SELECT": false, "SELECT 10": false, "SELECT 1 FROM t": false, "SELECT 1; COMMIT": false, "; DELETE FROM t": false, "/* open": false,
	} {
		check(want, "", messages{&pgproto3.Query{String: text}})
		check(want, "", messages{&pgproto3.Parse{Query: text}, bind, &pgproto3.Describe{ObjectType: 'P'}, execute, sync})
		check(want, text+"\x00\x00\x00", messages{&pgproto3.Bind{PreparedStatement: "s"}, execute, sync})
	}
	check(true, "", messages{sync})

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
		check(false, "", other)
	}
}
