package prepared

import (
	"strings"
	"sync/atomic"
	"testing"

	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// smallBudget has 1 MiB for unnamed texts.
type smallBudget struct{ budget }

func (b *smallBudget) Spares(n int) bool     { return int(b.budget)+n <= 1<<20 }
func (b *smallBudget) SparesLong(n int) bool { return b.Spares(n) }

func clientOnServer(b Budget) (*Names, *server) {
	s := &server{has: map[string]string{}, parsed: map[string]int{}, time: new(int)}
	s.conversation.Reset()
	s.cache = Cache{Conversation: &s.conversation, counts: new(Counts)}
	n := NewNames(&Store{Budget: b, Clock: new(atomic.Uint64)})
	n.store.Begin(&s.cache, n)
	return n, s
}

func textOfSize(size int) []byte { return []byte(strings.Repeat(" ", size) + emptyText) }

func TestReplacedTextsOfABatchCount(t *testing.T) {
	for _, size := range []int{10 << 10, 100 << 10} {
		var used smallBudget
		n, s := clientOnServer(&used)
		for range 200 {
			n.NoteUnnamedParse(&s.cache, textOfSize(size), sqltext.Facts{})
		}
		held := 0
		for _, o := range s.cache.open() {
			held += cap(o.prior.text)
		}
		if held > int(used.budget) || held > 1<<20 {
			t.Errorf("texts of %d bytes: %d are held, and %d counted", size, held, used.budget)
		}
		s.cache.Answered(wire.MsgParseComplete)
		s.cache.Answered(wire.MsgParseComplete)
		s.cache.Drop()
		if !n.HasText(nil) {
			t.Error("the last statement that the server has parsed is lost")
		}
		n.Drop()
		if used.budget != 0 {
			t.Errorf("%d bytes are still counted", used.budget)
		}
	}
}

func TestOversizedTextGoesWithItsLastOwner(t *testing.T) {
	name, text := []byte("a"), textOfSize(MaxCacheBytes)
	for how, end := range map[string]func(*Names, *server){
		"closed": func(n *Names, s *server) { s.take(t, n.Close(nil, &s.cache, name), false) },
		"left":   func(n *Names, _ *server) { n.Drop() },
		"moved":  func(_ *Names, s *server) { s.cache.Pack() },
	} {
		n, s := clientOnServer(new(budget))
		s.take(t, n.Parse(nil, &s.cache, request.Parse{Name: name, Text: text}, "", 4), false)
		s.conversation.NoteSent(wire.MsgExecute)
		s.take(t, n.Close(nil, &s.cache, name), true)
		if len(n.Text(name)) != len(text) {
			t.Fatal("a Close that the server has skipped has dropped the text")
		}
		end(n, s)
		if st := s.cache.oldest.statement; st.text != "" || st.key != "" || len(s.cache.store.byKey) > 0 {
			t.Errorf("%s: the connection still has the text", how)
		}
		s.cache.Drop()
		if s.cache.bytes != 0 {
			t.Errorf("%s: the empty cache counts %d bytes", how, s.cache.bytes)
		}
	}
}
