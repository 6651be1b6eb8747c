package twins

import (
	"context"
	"io"
	"sync"

	"fencepost/soak/raw"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// A network may deliver a message in any pieces. This file cuts the clients' bytes, and relay.go those of the servers.

// headerBytes are the type and the length of a message.
const headerBytes = 5

// cutIn chooses a place in a message of a length: before it, in or just after its header, before its last byte, or anywhere.
func cutIn(length int, intN func(int) int) int {
	switch intN(4) {
	case 0:
		return intN(length)
	case 1:
		return length - 1
	}
	return intN(min(length, headerBytes+2))
}

// cut chooses where the clients of a complete script interrupt their writes.
func (g *generator) cut() {
	for _, step := range g.script.Steps {
		if !g.script.mayArriveSlowly(step) || step.Slow {
			continue
		}
		for i, m := range step.Messages {
			length := len(try.Get(raw.Encode(m.encoded())))
			for at := 0; at < length && g.oneIn(2); at++ {
				at += cutIn(length-at, g.IntN)
				step.Messages[i].Cuts = append(step.Messages[i].Cuts, at)
			}
		}
	}
}

// A pacer keeps the kernel from joining two pieces again, without a wait for a fixed time. Any goroutine may use it.
type pacer struct {
	mu      sync.Mutex // guards console, and is held during a round trip
	console *product.Console
}

// awaitRead returns when Fencepost has read what was written to it, or does not want to read it yet. Fencepost has one event loop,
// which has come by the other sockets when it answers the console.
func (p *pacer) awaitRead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.console.Run(context.Background(), "SHOW VERSION") //nolint:errcheck // The script's clients notice a Fencepost that is gone.
}

// disconnect makes the next awaitRead log in again.
func (p *pacer) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.console.Close()
}

// write writes bytes in pieces that end at the given positions, which ascend.
func (p *pacer) write(to io.Writer, bytes []byte, cuts []int) error {
	from := 0
	for _, at := range cuts {
		if _, err := to.Write(bytes[from:at]); err != nil {
			return err
		}
		p.awaitRead()
		from = at
	}
	_, err := to.Write(bytes[from:])
	return err
}
