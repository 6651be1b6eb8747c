package eventloop

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// pairInBatch is two connections whose bytes arrive in one batch. The handler of the first acts on the second.
type pairInBatch struct {
	*rig
	c        *Conn
	far      net.Conn
	got      *collector
	outdated bool
}

type doubter struct {
	*collector
	outdated *bool
}

func (d doubter) Outdated() bool { return *d.outdated }

// act runs f while "early" is read ahead for p.c, and returns after the batch.
func (p *pairInBatch) act(f func()) {
	done := make(chan bool, 1)
	first, far := p.connect(&hooks{data: func(*Conn, []byte) {
		done <- p.c.loop.batch.ahead(p.c) != nil
		f()
	}}, nil)
	p.idle()
	p.on(func() {
		for i, to := range []net.Conn{far, p.far} {
			p.write(to, []byte("early"))
			for fdQuiet([]*Conn{first, p.c}[i].fd) {
			}
		}
	})
	if !get(p.t, done) {
		p.t.Fatal("nothing was read ahead")
	}
	p.idle()
}

// idle returns once the loop has come to its timers, which follow the events.
func (p *pairInBatch) idle() {
	fired := make(chan struct{})
	p.on(func() { p.l.SetTimer(&Timer{Fire: func() { close(fired) }}, time.Millisecond) })
	get(p.t, fired)
}

func (p *pairInBatch) want(got []byte, want string) {
	p.t.Helper()
	if string(got) != want {
		p.t.Errorf("got %.40q, want %.40q", got, want)
	}
}

// A handler cannot tell a batch's buffers from the kernel's.
func TestBatch(t *testing.T) {
	closes := func(end func(c *Conn)) func(*pairInBatch) {
		return func(p *pairInBatch) {
			p.act(func() { p.c.Write([]byte("bye")); end(p.c) })
			all, _ := io.ReadAll(p.far)
			p.want(all, "bye")
		}
	}
	for name, test := range map[string]func(*pairInBatch){
		"paused": func(p *pairInBatch) {
			loud := func() {
				if p.c.Quiet() {
					p.t.Error("quiet with undelivered bytes")
				}
			}
			p.act(func() { p.c.Pause(); loud() })
			p.on(loud)
			p.write(p.far, []byte("late"))
			p.idle()
			p.on(p.c.Resume)
			p.want(get(p.t, p.got.full), "earlylate")
		},
		"moved to another loop": func(p *pairInBatch) {
			var s Socket
			var err error
			if p.act(func() { p.c.Write([]byte("bye")); s, err = p.c.Detach() }); err != nil {
				p.t.Fatal(err)
			}
			p.want(p.read(p.far, 3), "bye")
			k := newCollector(5)
			on(p.Loop(1), func() { p.Loop(1).Adopt(s, k, nil) })
			p.want(get(p.t, k.full), "early")
		},
		"panic": func(p *pairInBatch) {
			p.act(func() { p.c.Write([]byte("sent")); panic("boom") })
			p.write(p.far, []byte("late"))
			p.want(get(p.t, p.got.full), "earlylate")
			p.want(p.read(p.far, 4), "sent")
		},
		"closed":              closes((*Conn).Close),
		"closed when flushed": closes(func(c *Conn) { c.CloseFlushed(time.Minute) }),
		"standstill before the write": func(p *pairInBatch) {
			p.act(func() { p.c.Write([]byte("commit")); p.outdated = true })
			p.on(func() {
				if p.c.Queued() == 0 {
					p.t.Error("it was sent")
				}
				p.c.Hold(false)
			})
			p.want(p.read(p.far, 6), "commit")
		},
		"full socket": func(p *pairInBatch) {
			unix.SetsockoptInt(int(p.c.fd), unix.SOL_SOCKET, unix.SO_SNDBUF, 64<<10)
			all, n := pattern(16<<20), 0
			p.act(func() {
				for i, room := 0, true; room; i++ {
					size := []int{7, 3000, 100, smallWrite + 1}[i%4]
					room = p.c.Write(all[n : n+size])
					n += size
				}
			})
			if !bytes.Equal(p.read(p.far, n), all[:n]) {
				p.t.Error("bytes are out of order")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			rigs(t, Options{Loops: 2, Panicked: func(any, []byte) {}}, func(_ *testing.T, r *rig) {
				if r.kind != Portable {
					p := &pairInBatch{rig: r, got: newCollector(len("earlylate"))}
					p.c, p.far = r.connect(doubter{p.got, &p.outdated}, nil)
					test(p)
				}
			})
		})
	}
}
