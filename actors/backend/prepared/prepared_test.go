package prepared

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"fencepost/internal/conversation"
	"fencepost/internal/request"
	"fencepost/internal/wire"
)

// server is a connection whose server knows statements by their names on it, and answers what is sent in order.
type server struct {
	cache        Cache
	conversation conversation.Conversation
	has          map[string]string // name: text
	parsed       map[string]int    // name: when
	time         *int              // of all servers
}

type budget int

func (b *budget) Fits(int) bool         { return true }
func (b *budget) Spares(int) bool       { return true }
func (b *budget) SparesLong(int) bool   { return true }
func (b *budget) Borrow(int) []byte     { return nil }
func (b *budget) Return([]byte)         {}
func (b *budget) Allocate(n int) []byte { return make([]byte, 0, n) }
func (b *budget) Recycle(text []byte)   { clear(text) }
func (b *budget) Add(n int)             { *b += budget(n) }

// take lets the server work off what is in out; with fail it fails at the first message and skips to a Sync.
func (s *server) take(t *testing.T, out []byte, fail bool) {
	t.Helper()
	var sc wire.Scanner
	for len(out) > 0 {
		m, n, err := sc.Next(out)
		if err != nil {
			t.Fatal(err)
		}
		out = out[n:]
		if fail {
			continue
		}
		answer := wire.MsgBindComplete
		switch m.Type {
		case wire.MsgFlush:
			continue
		case wire.MsgDescribe:
			s.cache.Described(wire.MsgParameterDescription, []byte{0, 0})
			s.cache.Described(wire.MsgNoData, nil)
			answer = wire.MsgNoData
		case wire.MsgParse:
			p, ok := request.Message{Type: m.Type, BodySize: int32(m.Len), Body: m.Body}.AsParse()
			if !ok {
				t.Fatalf("a malformed Parse: %q", m.Body)
			}
			if _, taken := s.has[string(p.Name)]; taken {
				t.Fatalf("%s is parsed again", p.Name)
			}
			*s.time++
			s.has[string(p.Name)], s.parsed[string(p.Name)] = string(p.Text), *s.time
			answer = wire.MsgParseComplete
		case wire.MsgClose:
			delete(s.has, string(m.Body[1:len(m.Body)-1]))
			answer = wire.MsgCloseComplete
		}
		if !s.cache.Answered(answer) {
			t.Fatalf("%c is not understood", answer)
		}
	}
	if fail && !s.cache.Answered(wire.MsgErrorResponse) {
		t.Fatal("the error is not understood")
	}
	s.conversation.NoteSent(wire.MsgSync)
	if !s.conversation.NoteReadyForQuery(wire.TxIdle) {
		t.Fatal("ReadyForQuery is not understood")
	}
}

// Whatever clients parse, close and bind on whatever connections, with batches that fail: a statement that is named to a
// server is there with the client's text and no older than the client's Parse, no connection has more than it may, and nothing is left when all are gone.
func TestStatementsAreTheClients(t *testing.T) {
	const limit = 4
	r := rand.New(rand.NewPCG(1, 2))
	var used budget
	var clock atomic.Uint64
	stores := [2]Store{{Budget: &used, Clock: &clock}, {Budget: &used, Clock: &clock}}
	now, parsed := 0, map[string]int{} // by client and name
	servers := make([]*server, 3)
	for i := range servers {
		servers[i] = &server{has: map[string]string{}, parsed: map[string]int{}, time: &now}
		servers[i].conversation.Reset()
		servers[i].cache = Cache{Conversation: &servers[i].conversation, counts: new(Counts)}
	}
	clients, texts := make([]*Names, 5), make([]map[string]string, 5)
	for i := range clients {
		clients[i], texts[i] = NewNames(&stores[i%2]), map[string]string{}
	}
	for range 50_000 {
		i := r.IntN(len(clients))
		n, own, s := clients[i], texts[i], servers[r.IntN(len(servers))]
		if s.cache.store != n.store { // the connection comes from the other loop
			s.cache.Pack()
			s.cache.counts = new(Counts)
		}
		n.store.Begin(&s.cache, n)
		name := fmt.Sprint("s", r.IntN(3))
		fail := r.IntN(5) == 0
		if fail { // an Execute that fails, and all behind it is skipped
			s.conversation.NoteSent(wire.MsgExecute)
		}
		var out []byte
		switch _, has := own[name]; {
		case r.IntN(3) == 0:
			out = n.Close(out, &s.cache, []byte(name))
			if !fail {
				delete(own, name)
			}
		case !has:
			text := fmt.Sprintf("SELECT %d\x00\x00\x00", r.IntN(12))
			out = n.Parse(out, &s.cache, request.Parse{Name: []byte(name), Text: []byte(text)}, "", limit)
			if !fail {
				own[name], parsed[fmt.Sprint(i, name)] = text, now+1
			}
		}
		s.take(t, out, fail)
		for name, text := range own {
			out, known, v := n.Need(nil, &s.cache, []byte(name), limit)
			s.take(t, out, false)
			if v == Wait {
				_, known, v = n.Need(nil, &s.cache, []byte(name), limit)
			}
			if v != Ready {
				t.Fatalf("the client's %s cannot be used: %d", name, v)
			}
			if s.has[known] != text {
				t.Fatalf("%s is %q on the server, want %q", name, s.has[known], text)
			}
			if at, own := s.parsed[known], parsed[fmt.Sprint(i, name)]; at < own {
				t.Fatalf("%s was parsed at %d on the server, before the client's Parse at %d", name, at, own)
			}
		}
		if n.Len() != len(own) {
			t.Fatalf("the client has %d statements, want %d", n.Len(), len(own))
		}
		if s.cache.Len() > limit || len(s.has) > limit+1 || s.cache.Len() > len(s.has) {
			t.Fatalf("%d statements in the cache, %d on the server", s.cache.Len(), len(s.has))
		}
	}
	for _, n := range clients {
		n.Drop()
	}
	for _, s := range servers {
		s.cache.Drop()
	}
	if left := len(stores[0].byKey) + len(stores[1].byKey); left > 0 || used != 0 {
		t.Errorf("%d statements of %d bytes are left", left, used)
	}
}
