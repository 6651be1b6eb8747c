package placement

import (
	"slices"

	"fencepost/actors/lane/grant"
	"fencepost/internal/role"
)

// Pool is what a lane holds for one host, at the moment of a move. The Owner fields are the caller's.
type Pool struct {
	Owner any
	Host  string // "" for unplaced
	// Writers: connections of this pool may have been leased for writes since Replace was last its effect: the host is elected, or was.
	Writers     bool
	Waiting     []Waiter // in its queue
	Connections []Connection
}

// Waiter is a checkout without a connection.
type Waiter struct {
	Owner  any
	Target Target
	Turn   uint64 // its place in the order of the lane
}

// Connection is one server connection of a pool.
type Connection struct {
	Owner any
	Known *role.Proof // what the server said last, nil if it was not asked
	// FencedFor is the checkout that waits for the answer to a fence on it, nil if none does.
	FencedFor *Waiter
	// It has a holder, who was not told to end the lease at once. Writes: its host has been elected during the lease, whatever the
	// holder's target is. Reads: it has not.
	Writes, Reads bool
	Standby       bool // its holder wants nothing but a standby, and was not told that it has one no longer
	Kept          bool // its holder keeps it between transactions, whatever the pool mode is
	Listens       bool // its holder listens for the clients of the pool
}

// Kind is what an Effect asks for.
type Kind uint8

// The effects, in the order in which a move has them.
const (
	Withdraw    Kind = iota + 1 // take Waiter out of the queue of Pool
	Unfence                     // Waiter waits no more for the fence on Connection; the fence goes on
	Cut                         // the connections of Pool are closed, leased ones too
	EndSessions                 // the holder of Connection ends its session with the transaction
	EndReads                    // likewise: its server is a standby no longer
	LetGo                       // likewise: its server shuts down
	Supersede                   // the holder of Connection is told that its server is not the primary any more
	Replace                     // every connection of Pool is closed as it comes to rest, idle ones now
	Retire                      // Connection is
	Demote                      // Pool is not the primary's any more: its connects under way end
	Promote                     // Pool is the primary's: it may connect at once
	Requeue                     // Waiter waits where Place says, at its turn
)

var kindNames = [...]string{"", "withdraw", "unfence", "cut", "end-sessions", "end-reads", "let-go", "supersede", "replace", "retire", "demote", "promote", "requeue"}

func (k Kind) String() string { return kindNames[k] }

// Effect is what a lane does in a move.
type Effect struct {
	Kind       Kind
	Pool       *Pool
	Connection *Connection
	Waiter     *Waiter
}

// Move says what changes in a lane when the view it acts on becomes another one. sessions: leases last as long as sessions.
//
// Checkouts that have to wait elsewhere are taken out of their queues first: the later work on the pools neither opens
// connections for them where they do not belong, nor serves them out of turn. They come back last, the first to come first:
// it has the choice.
func Move(old, now *View, sessions bool, pools []*Pool) []Effect {
	m := move{old: old, now: now}
	for _, p := range pools {
		m.misplaced(p)
	}
	if !now.Grants.Static { // else there are no roles any more
		for _, p := range pools {
			m.reads(p, sessions)
			m.letGo(p, sessions)
			m.supersede(p, sessions)
		}
	}
	m.primary(pools)
	slices.SortFunc(m.moved, func(a, b *Waiter) int { return int(int64(a.Turn - b.Turn)) })
	for _, w := range m.moved {
		m.effects = append(m.effects, Effect{Kind: Requeue, Waiter: w})
	}
	return m.effects
}

type move struct {
	old, now *View
	effects  []Effect
	moved    []*Waiter
}

// misplaced takes those checkouts of a pool out that it cannot serve under the view. Those that wait for a fence wait for a
// write: they stay with the elected host alone.
func (m *move) misplaced(p *Pool) {
	for i := range p.Waiting {
		if w := &p.Waiting[i]; !m.now.Serves(p.Host, w.Target) {
			m.effects = append(m.effects, Effect{Kind: Withdraw, Pool: p, Waiter: w})
			m.moved = append(m.moved, w)
		}
	}
	if p.Host != m.now.Elected {
		for i := range p.Connections {
			m.unfence(p, &p.Connections[i])
		}
	}
}

func (m *move) unfence(p *Pool, c *Connection) {
	if c.FencedFor != nil {
		m.effects = append(m.effects, Effect{Kind: Unfence, Pool: p, Connection: c, Waiter: c.FencedFor})
		m.moved = append(m.moved, c.FencedFor)
		c.FencedFor = nil
	}
}

// reads ends what reads on a server that is silent, and sessions that want a standby on one that was promoted; leases that last a
// transaction end by themselves.
func (m *move) reads(p *Pool, sessions bool) {
	if slices.Contains(m.now.Silent, p.Host) && !slices.Contains(m.old.Silent, p.Host) {
		m.effects = append(m.effects, Effect{Kind: Cut, Pool: p})
		return
	}
	// A pool with writers is left to supersede, which tells them first.
	if !p.Writers && slices.Contains(m.now.Draining, p.Host) && !slices.Contains(m.old.Draining, p.Host) {
		m.effects = append(m.effects, Effect{Kind: Replace, Pool: p})
	}
	if !slices.Contains(m.now.Promoted, p.Host) {
		return
	}
	for i := range p.Connections {
		if c := &p.Connections[i]; c.Standby && (sessions || c.Kept) {
			m.effects = append(m.effects, Effect{Kind: EndReads, Pool: p, Connection: c})
		}
	}
}

// letGo leaves a server that takes no new connections. A smart shutdown waits for every session; transactions may finish.
func (m *move) letGo(p *Pool, sessions bool) {
	if !slices.Contains(m.now.Closing, p.Host) || slices.Contains(m.old.Closing, p.Host) {
		return
	}
	for i := range p.Connections {
		c := &p.Connections[i]
		if (c.Writes || c.Reads) && (sessions || c.Kept || c.Listens) {
			m.effects = append(m.effects, Effect{Kind: LetGo, Pool: p, Connection: c})
		}
		m.effects = append(m.effects, Effect{Kind: Retire, Pool: p, Connection: c})
	}
}

// supersede ends the connections to servers that take writes and are not the primary: idle connections now, leased ones by their
// holders, who know what is under way. A former primary that is a standby by now keeps its readers. While no host is elected
// connections stay: the elected host may come back, and its connections with it.
func (m *move) supersede(p *Pool, sessions bool) {
	if p.Writers && m.now.ReadOnly == p.Host && m.old.ReadOnly != p.Host {
		m.endSessions(p, sessions)
	}
	all := m.replaces(p)
	rival := m.now.Elected != "" && p.Host != m.now.Elected && slices.Contains(m.now.Promoted, p.Host) || slices.Contains(m.now.Rivals, p.Host)
	var outdated []*Connection
	for i := range p.Connections {
		c := &p.Connections[i]
		_, no := grant.Outdates(m.now.Grants, c.Known)
		no = no || rival && c.Reads // also who wants a standby: one request can end its transaction and write
		no = no || m.missesElected(p, c)
		if !all && !no && !m.leaves(p, c) {
			continue
		}
		outdated = append(outdated, c)
		m.unfence(p, c) // the answer could no longer lead to a grant
		if c.Writes || c.Reads && no {
			m.effects = append(m.effects, Effect{Kind: Supersede, Pool: p, Connection: c})
		}
	}
	if all {
		m.effects = append(m.effects, Effect{Kind: Replace, Pool: p})
		return
	}
	for _, c := range outdated {
		m.effects = append(m.effects, Effect{Kind: Retire, Pool: p, Connection: c})
	}
}

// missesElected reports whether a connection leads to another server than the one that has just become the primary at its address.
// The address has moved since, and the connection's server may take writes too.
func (m *move) missesElected(p *Pool, c *Connection) bool {
	wasElected := m.old.Elected == p.Host
	isNewServer := !wasElected || !m.old.ElectedStart.Equal(m.now.ElectedStart)
	if p.Host != m.now.Elected || !isNewServer || m.now.ElectedStart.IsZero() {
		return false
	}
	if c.Known == nil || c.Known.Started.IsZero() {
		return wasElected && !m.old.ElectedStart.IsZero() // Nobody has asked, and it may be older than the move.
	}
	return !c.Known.Started.Equal(m.now.ElectedStart)
}

// replaces reports whether all connections of a pool end: it was the primary's, and another host is elected, here or by the
// fleet, or the shard drops it (Failover).
func (m *move) replaces(p *Pool) bool {
	if p.Host == m.now.Elected {
		return m.now.Failover && !m.old.Failover && m.old.Elected == m.now.Elected
	}
	return p.Writers && (m.now.Elected != "" || m.now.Outranked || m.now.Failover)
}

// leaves reports whether a connection to the last primary is below the floor although its server has not said so: it was not asked since it was
// promoted (fence = off, or a target that needs no fence). Its address may be another server's when it is elected again, or already.
func (m *move) leaves(p *Pool, c *Connection) bool {
	overtaken := m.now.Grants.Floor > m.old.Grants.Floor && (m.now.Elected == "" || m.old.Elected == p.Host)
	return p.Writers && overtaken && (c.Known == nil || c.Known.InRecovery)
}

// endSessions ends the sessions on a host that is read-only now with their transactions; where leases last a transaction they end
// then anyway. Idle connections are opened anew when they are wanted.
func (m *move) endSessions(p *Pool, sessions bool) {
	m.effects = append(m.effects, Effect{Kind: EndSessions, Pool: p})
	for i := range p.Connections {
		if c := &p.Connections[i]; c.Writes && (sessions || c.Kept) {
			m.effects = append(m.effects, Effect{Kind: EndSessions, Pool: p, Connection: c})
		}
	}
}

// primary hands the part of the primary from one pool to another.
func (m *move) primary(pools []*Pool) {
	if m.old.Elected == m.now.Elected {
		return
	}
	for _, p := range pools {
		if p.Host != "" && p.Host == m.old.Elected {
			m.effects = append(m.effects, Effect{Kind: Demote, Pool: p})
		}
	}
	for _, p := range pools {
		if p.Host != "" && p.Host == m.now.Elected {
			m.effects = append(m.effects, Effect{Kind: Promote, Pool: p})
		}
	}
}
