package protocol

import (
	"encoding/binary"
	"strings"
	"testing"

	soakraw "fencepost/soak/raw"
	. "fencepost/test/e2e"
)

func word(n uint32) string { return string(binary.BigEndian.AppendUint32(nil, n)) }

// badMessages end a session.
var badMessages = map[string]string{
	"length 0":                     "Q" + word(0) + "xxxx",
	"length 3":                     "Q" + word(3) + "xxxx",
	"length 2^31-1":                "Q" + word(0x7fffffff) + "SELECT 1",
	"length 2^31":                  "Q" + word(0x80000000) + "SELECT 1",
	"length 2^32-1":                "Q" + word(0xffffffff) + "SELECT 1",
	"Sync too long":                "S" + word(20000) + "xxxx",
	"Execute of 2^31-1":            "E" + word(0x7fffffff) + "xxxx",
	"Bind of 2^31-1":               "B" + word(0x7fffffff) + "xxxx",
	"CopyFail too long":            "f" + word(0x7fffffff) + "xxxx",
	"unknown type":                 "z" + word(4),
	"type 0":                       "\x00" + word(4),
	"type 255":                     "\xff" + word(8) + "xxxx",
	"a server's message":           "Z" + word(5) + "I",
	"a password":                   "p" + word(5) + "\x00",
	"another startup packet":       string(StartupPacket(Version30, "user", AnyUser)),
	"HTTP":                         "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
	"CopyData of length 1":         "d" + word(1),
	"Terminate of 2^31-1":          "X" + word(0x7fffffff),
	"FunctionCall of 2^30 and one": "F" + word(0x40000001),
}

// Messages whose length is wrong, or whose type does not exist, in a session. Each ends it with 08P01, or with 08007 behind an
// unanswered request that may commit.
func TestBadMessages(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 2")
	for _, at := range []Place{l.Session(), l.Transaction()} {
		for name, p := range badMessages {
			for before, want := range map[string]string{"": "", "idle": "", "BEGIN": "C[BEGIN] Z[T] ", "SELECT 1; BEGIN; SELECT 2": "T D[1] C[SELECT 1] C[BEGIN] T D[2] C[SELECT 1] Z[T] "} {
				c := MustLogin(t, at)
				var send []byte
				if want != "" {
					send, _ = soakraw.Encode(Query(before))
				}
				Must(t, c.Write(append(send, p...)))
				got, err := c.First("")
				if name == "Terminate of 2^31-1" && strings.HasSuffix(got, "EOF") {
					continue // goodbye, whatever its length
				}
				unanswered := map[string]string{"BEGIN": "E[08P01] EOF", "SELECT 1; BEGIN; SELECT 2": "E[08007] EOF"}[before]
				if err != nil || got != want+"E[08P01] EOF" && got != unanswered {
					t.Errorf("%s after %q in %s: %s, %v", name, before, at.Name, got, err)
				}
			}
		}
	}
	l.AtRest()
	l.Whole(l.Transaction(), 2)
	healthy(t, l)
}
