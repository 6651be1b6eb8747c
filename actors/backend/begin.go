package backend

import (
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
)

// Begin is a BEGIN whose client has been answered, and which no server has got yet (docs/decisions/0066-deferred-begin.md).
type Begin uint8

// The ways in which the client sent it.
const (
	NoBegin     Begin = iota
	QueryBegin        // as a Query
	PortalBegin       // by the unnamed portal, which is there until the next one replaces it
)

var (
	portalBegin = slices.Concat(encode(&pgproto3.Parse{Query: "BEGIN"}), encode(&pgproto3.Bind{}), encode(&pgproto3.Execute{}))

	// begins have no Sync, unlike a Query: a server that fails one skips what follows, which would otherwise commit by itself.
	begins = [...]struct {
		messages []byte
		owed     int
	}{
		QueryBegin:  {slices.Concat(portalBegin, encode(&pgproto3.Close{ObjectType: wire.ObjectPortal})), 2},
		PortalBegin: {portalBegin, 1},
	}
)

// Alone is the BEGIN as a request of its own.
func (g Begin) Alone() []byte { return wire.AppendSync(slices.Clone(begins[g].messages)) }

// Precede has the BEGIN sent in front of request, by the rules of Backend.Precede and behind a Prelude that was given to it. From here on
// the tracker is inside the block.
func (g Begin) Precede(b *Backend, request []byte, told Told) {
	if !b.prelude.unsent {
		b.Precede(&Prelude{settings: b.Settings}, request, told)
	}
	b.prelude.begin = g
	b.Tracker.Opened()
}

// Preceded is the Begin that has travelled with the last request that was given to Precede.
func Preceded(b *Backend) Begin { return b.prelude.begin }

// Unbegun reports whether a Begin was sent, and the server has not shown that it got beyond it. A server keeps its answers back until the
// request ends, or it does itself: so the request has certainly not run only if there is a LastCode as well.
func Unbegun(b *Backend) bool {
	return b.Preceding() && b.prelude.begin != NoBegin && !b.prelude.overrun
}
