package cluster

import (
	"bytes"
	"net/netip"
	"time"

	"fencepost/internal/guard"
)

// This file brings this member's metadata to the others. memberlist's gossip can lose it, so each member also gets it directly, in an
// exchange of state (docs/dev/decisions/0124-metadata-goes-directly.md).

// noWait lets UpdateNode return before its message is gossiped. With 0, it would wait without a limit.
const noWait = time.Nanosecond

func (f *fleet) storeMeta() {
	b := f.meta.encode()
	f.store.meta.Store(&b)
}

// announce sends this member's metadata to all others, if it has changed.
func (f *fleet) announce() {
	if bytes.Equal(f.meta.encode(), *f.store.meta.Load()) {
		return
	}
	f.storeMeta()
	if f.link == nil {
		return
	}
	f.link.announce(f.roster.reached())
	if m := f.roster.byBoot[f.cfg.Boot]; m != nil {
		m.setMeta(time.Now(), f.meta)
	}
}

// announce gives memberlist the metadata that has changed, and sends it to the members at these addresses.
func (l *link) announce(to []netip.AddrPort) {
	l.hasNewMeta.Store(true)
	l.introduce(to...)
}

// introduce sends the current metadata to the members at these addresses. It tries once, and does not block. A member that it misses
// depends on gossip, and on memberlist's periodic exchanges.
func (l *link) introduce(to ...netip.AddrPort) {
	l.start(func() {
		l.updateNode()
		for _, addr := range to {
			if addr == l.self { // An earlier run of this member can still count as alive.
				continue
			}
			// leave does not wait for this goroutine, or a frozen member would delay the exit. It ends at the stream's timeout.
			guard.Go(ownerOf(l.send), func() { _, _ = l.list.Join([]string{addr.String()}) })
		}
	})
}

// updateNode returns when memberlist has the current metadata. Calls take turns: of two at once, the one that read the older metadata
// could come out as the later one.
func (l *link) updateNode() {
	l.announcing <- struct{}{}
	defer func() { <-l.announcing }()
	if l.hasNewMeta.Swap(false) {
		_ = l.list.UpdateNode(noWait) // Its only error is that timeout.
	}
}

// outdated reports whether the metadata changed after the link began to open.
func (l *link) outdated() bool { return !bytes.Equal(l.began, *l.store.meta.Load()) }
