package eventloop

import (
	"bytes"
	"testing"
)

// lingering leaves its connection open at OnClosed.
type lingering struct{ *hooks }

func (h lingering) OnClosed(c *Conn, err error) { h.closed(c, err) }

// What a paused connection had not read when its peer closed is delivered behind the stash, as Pause and Resume say.
func TestReadRest(t *testing.T) {
	rigs(t, Options{}, func(t *testing.T, r *rig) {
		all := pattern(30_000)
		delivered, ends := make(chan []byte, 4), make(chan bool, 2)
		c, far := r.connect(lingering{&hooks{
			data: func(c *Conn, b []byte) {
				delivered <- bytes.Clone(b)
				c.Stash(b[1:])
				c.Pause()
			},
			closed: func(c *Conn, _ error) {
				StashRemainingInput(c)
				ends <- HasInputAfterClose(c) && c.Write([]byte("dropped")) && c.Queued() == 0
			},
		}}, nil)
		r.write(far, all[:2])
		get(t, delivered)
		r.write(far, all[2:])
		far.Close()
		if !get(t, ends) {
			t.Fatal("the connection is not spent")
		}
		for from := 1; from < 3; from++ {
			r.on(c.Resume)
			if got := get(t, delivered); !bytes.Equal(got, all[from:]) {
				t.Fatalf("%d bytes, want %d", len(got), len(all)-from)
			}
		}
		r.on(c.Close)
		if len(delivered)+len(ends) > 0 {
			t.Error("a callback too many")
		}
	})
}
