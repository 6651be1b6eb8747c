package shared

import (
	"net/netip"
	"sync"
)

// Lobby holds the connections that have not proved who they are, by the address they come from. When it is full the oldest one of the address
// with the most has to go: a flood of them takes its own places, and nobody else's. The zero Lobby is empty. It is safe for any goroutine.
type Lobby struct {
	mu   sync.Mutex // guards the rest
	from map[netip.Prefix]party
	n    int
	last uint64
}

// party is the guests from one address, a ring.
type party struct {
	oldest *Guest
	n      int
}

// Guest is a connection in a Lobby. The zero Guest is in none.
type Guest struct {
	lobby      *Lobby
	from       netip.Prefix
	prev, next *Guest // nil: it has left
	turn       uint64
	turnOut    func()
}

// Enter adds a connection, g, which is in no lobby. If there are more than most then, one is removed and its turnOut called, which must not block. The zero Addr is the
// Unix socket.
func (l *Lobby) Enter(g *Guest, addr netip.Addr, most int, turnOut func()) {
	bits := 32
	if addr.Is6() && !addr.Is4In6() {
		bits = 64 // what one customer gets
	}
	from, _ := addr.Unmap().WithZone("").Prefix(bits) // the zero Prefix for the zero Addr
	if turnOldestOut := l.add(g, from, most, turnOut); turnOldestOut != nil {
		turnOldestOut()
	}
}

// add returns the turnOut of the connection that had to make room, or nil.
func (l *Lobby) add(g *Guest, from netip.Prefix, most int, turnOut func()) (turnOldestOut func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	*g = Guest{lobby: l, from: from, turn: l.last, turnOut: turnOut}
	if l.from == nil {
		l.from = map[netip.Prefix]party{}
	}
	all := l.from[from]
	all.n++
	if all.oldest == nil {
		all.oldest, g.prev = g, g
	}
	g.prev, g.next = all.oldest.prev, all.oldest
	g.prev.next, g.next.prev = g, g
	l.from[from] = all
	l.n++
	if l.n > most {
		out := l.heaviest()
		turnOldestOut = out.turnOut
		l.remove(out)
	}
	return turnOldestOut
}

// heaviest is the oldest connection of the address with the most, and of several such addresses the oldest of all.
func (l *Lobby) heaviest() *Guest {
	var out *Guest
	most := 0
	for _, all := range l.from {
		if g := all.oldest; all.n > most || all.n == most && g.turn < out.turn {
			out, most = g, all.n
		}
	}
	return out
}

func (l *Lobby) remove(g *Guest) {
	all := l.from[g.from]
	all.n--
	if all.oldest == g {
		all.oldest = g.next
	}
	l.from[g.from] = all
	if all.n == 0 {
		delete(l.from, g.from)
	}
	g.prev.next, g.next.prev = g.next, g.prev
	g.prev, g.next = nil, nil
	l.n--
}

// Leave removes the connection, if it is still there: it has proved who it is, or is gone.
func (g *Guest) Leave() {
	if g.lobby == nil {
		return
	}
	g.lobby.mu.Lock()
	defer g.lobby.mu.Unlock()
	if g.next != nil {
		g.lobby.remove(g)
	}
}

// Len is how many connections there are.
func (l *Lobby) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.n
}
