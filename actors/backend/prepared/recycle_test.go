package prepared

import (
	"math/rand/v2"
	"testing"
	"unsafe"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// recyclingBudget counts how often each piece of memory was given back. It has room only at times.
type recyclingBudget struct {
	budget
	random   *rand.Rand
	recycled map[*byte]int
}

func (b *recyclingBudget) SparesLong(int) bool   { return b.random.IntN(3) > 0 }
func (b *recyclingBudget) Borrow(n int) []byte   { return b.Allocate(n) }
func (b *recyclingBudget) Return(memory []byte)  { b.Recycle(memory) }
func (b *recyclingBudget) Recycle(memory []byte) { b.recycled[unsafe.SliceData(memory)]++ }

func (b *recyclingBudget) check(t *testing.T, n *Names, c *Cache) {
	t.Helper()
	texts := append([][]byte{n.text, n.before}, n.store.spare...)
	for _, o := range c.open() {
		texts = append(texts, o.prior.text)
	}
	for _, text := range texts {
		if b.recycled[unsafe.SliceData(text)] > 0 {
			t.Fatal("a recycled text is still in use")
		}
	}
	for _, times := range b.recycled {
		if times > 1 {
			t.Fatal("a text was recycled twice")
		}
	}
}

// Recycled memory receives another client's SQL.
func TestNothingRefersToARecycledText(t *testing.T) {
	longText := make([]byte, sqltext.MaxAnalyzedBytes+1)
	random := rand.New(rand.NewPCG(1, 1))
	for range 150 {
		b := &recyclingBudget{random: random, recycled: map[*byte]int{}}
		n, s := clientOnServer(b)
		c := &s.cache
		answer := func() {
			if len(c.open()) > 0 {
				c.done()
			}
		}
		parseLong := func() {
			long := n.BeginLongUnnamed(c, len(longText), sqltext.Facts{})
			if random.IntN(4) == 0 {
				c.failed(random.IntN(4), false)
			}
			long.AddChunk(longText)
			long.Finish(nil, c, nil)
		}
		steps := []func(){
			parseLong, parseLong, answer, answer, n.NoteSimpleQuery, c.UndoPendingForClient, c.Drop,
			func() { n.NoteUnnamedParse(c, textOfSize(1), sqltext.Facts{}) },
			func() { n.NoteUnnamedClose(c) },
			func() { n.NoteNewBackend(); n.EnsureUnnamedOnBackend(nil, c) },
			func() { c.failed(random.IntN(3), random.IntN(2) == 0) },
			func() { s.conversation.NoteSent(wire.MsgSync) },
		}
		for range 14 {
			steps[random.IntN(len(steps))]()
			b.check(t, n, c)
		}
		n.Drop()
		answer()
		c.Drop()
		b.check(t, n, c)
		if b.budget != 0 {
			t.Fatalf("%d bytes are still counted", b.budget)
		}
	}
}
