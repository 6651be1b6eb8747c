package cluster

import (
	"bytes"
	"net/netip"
	"time"

	"fencepost/internal/guard"
)

// This file sends this member's metadata to the other members. memberlist's gossip can lose an update, so each member also gets the
// metadata directly, in a push/pull exchange of state (docs/dev/decisions/0124-metadata-goes-directly.md).

// noWait is a timeout that lets memberlist's UpdateNode return before its message is gossiped. A timeout of 0 would wait without a limit.
const noWait = time.Nanosecond

func (f *fleet) storeMeta() {
	b := f.meta.encode()
	f.store.meta.Store(&b)
}

// announceMetaIfChanged sends this member's metadata to all others, if it has changed.
func (f *fleet) announceMetaIfChanged() {
	if bytes.Equal(f.meta.encode(), *f.store.meta.Load()) {
		return
	}
	f.storeMeta()
	if f.link == nil {
		return
	}
	f.link.announceMeta(f.roster.reached())
	if m := f.roster.byBoot[f.cfg.Boot]; m != nil {
		m.setMeta(time.Now(), f.meta)
	}
}

// announceMeta passes the changed metadata to memberlist, and sends it to the members at the given addresses.
func (l *link) announceMeta(to []netip.AddrPort) {
	l.hasNewMeta.Store(true)
	l.pushMetaTo(to...)
}

// pushMetaTo sends the current metadata to the members at the given addresses. It tries once, and does not block. A member that is not
// reached gets the metadata only by gossip, or in one of memberlist's periodic exchanges.
func (l *link) pushMetaTo(to ...netip.AddrPort) {
	l.start(func() {
		l.updateNode()
		for _, addr := range to {
			if addr == l.self { // This member's earlier process, at the same address, can still count as alive.
				continue
			}
			// leave does not wait for this goroutine, or a frozen member would delay the exit. The stream's timeout bounds the goroutine.
			guard.Go(ownerOf(l.send), func() { _, _ = l.list.Join([]string{addr.String()}) })
		}
	})
}

// updateNode returns when memberlist has the current metadata. Calls are serialized, because otherwise the call that read the older
// metadata could finish last and overwrite the newer.
func (l *link) updateNode() {
	l.announcing <- struct{}{}
	defer func() { <-l.announcing }()
	if l.hasNewMeta.Swap(false) {
		_ = l.list.UpdateNode(noWait) // Its only error is the noWait timeout.
	}
}

// hasMetaChangedSinceOpen reports whether the metadata changed after the link began to open.
func (l *link) hasMetaChangedSinceOpen() bool { return !bytes.Equal(l.began, *l.store.meta.Load()) }
