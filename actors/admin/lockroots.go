package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/locks"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/internal/queries"
	"fencepost/internal/sqltext"
)

// This file finds out whose session the root of a chain of locks is, and adds it to the holders.

const (
	// lastingRoot is the age from which a transaction is blamed. Younger ones take turns, and ending one of them would not help.
	lastingRoot = frontend.LongWait / 2
	// rootSearchLimit is how long other members have to say that a root is their client.
	rootSearchLimit = time.Second
	// maxRootsSought bounds the request to them.
	maxRootsSought = 8

	statePrepared frontend.HolderState = "prepared"
	stateUnknown  frontend.HolderState = "unknown"
)

type rootKind uint8

const (
	outsideSession rootKind = iota
	ownClient
	membersClient
	preparedTransaction
	serverProcess
)

// lockRoot holds a lock for which holders wait, directly or through others, and waits for no lock itself.
type lockRoot struct {
	frontend.HolderRow
	kind       rootKind
	member     string // of a membersClient
	forStandby bool   // its commit waits for a synchronous standby
	// checked is when the state and the durations were read.
	checked time.Time
}

// serverWaits reads from a graph what the active holders of one server wait for. It blocks for ask.Limit at most.
func serverWaits(ops Operations, graph *locks.Graph, active []Holder, asked time.Time) (map[uint32]*serverWait, error) {
	waits := map[uint32]*serverWait{}
	byProcess := map[*locks.Process]*lockRoot{}
	var roots []*lockRoot
	for i := range active {
		h := &active[i]
		p := graph.Processes[h.ServerPID]
		if p == nil {
			continue
		}
		root := graph.Root(p.PID)
		if root != nil && byProcess[root] == nil {
			byProcess[root] = newLockRoot(root, h.Host)
			roots = append(roots, byProcess[root])
		}
		waits[p.PID] = &serverWait{query: h.Query, forLock: len(p.Blockers) > 0, forStandby: p.WaitsForStandby(), root: byProcess[root]}
		waits[p.PID].isAdvisory = p.WaitEvent == "advisory"
	}
	// A client that got its connection after the check began is not the one that the server has named.
	leastAge := max(lastingRoot, time.Since(asked))
	if err := findClients(ops, roots); err != nil {
		return nil, err
	}
	for pid, wait := range waits {
		if wait.root != nil && !wait.root.isLasting(graph.Processes[pid], leastAge) {
			wait.root = nil
		}
	}
	return waits, nil
}

// isLasting takes a root of unknown age for an old one.
func (r *lockRoot) isLasting(victim *locks.Process, leastAge time.Duration) bool {
	age := cmp.Or(r.InTransaction, r.Held)
	if victim.WaitEvent == "advisory" { // Such a lock can outlast its transaction.
		age = r.Held
	}
	return r.State == stateUnknown || r.kind == serverProcess || age >= leastAge
}

// newLockRoot describes a root by what the server says of it.
func newLockRoot(p *locks.Process, host string) *lockRoot {
	r := &lockRoot{forStandby: p.WaitsForStandby(), checked: time.Now()}
	r.HolderRow = frontend.HolderRow{Pool: lane.PoolKey{Database: p.Database, ServerUser: p.User}, User: p.User, Application: p.Application,
		State: cmp.Or(frontend.HolderState(p.State), stateUnknown), Host: host, ServerPID: p.PID,
		Held: max(p.InTransaction, p.InState), InState: p.InState, InTransaction: p.InTransaction}
	if addr, err := netip.ParseAddr(p.Addr); err == nil {
		r.Remote = netip.AddrPortFrom(addr, p.Port)
	}
	switch {
	case p.PID == 0:
		r.kind = preparedTransaction
		r.State = statePrepared
		r.Query = "prepare transaction '" + strings.ReplaceAll(p.GID, "'", "''") + "'"
	case p.User == "":
		r.kind = serverProcess
	case r.State == frontend.Active, r.State == frontend.IdleInTransaction:
		// In any other state the statement may have had a syntax error, and then each of its words can be a secret.
		r.Query = shapesOf(p.Query)
	}
	return r
}

// shapesOf returns the shapes of the statements in a text of pg_stat_activity.
func shapesOf(text string) string {
	const usuallyCutAt = 1020 // by the default of track_activity_query_size, less one character
	lexer := sqltext.Lex([]byte(text))
	var all []string
	for room := queries.MaxText; room > 0; {
		shape := lexer.ShapeText(len(text) >= usuallyCutAt, room)
		if shape == "" {
			break
		}
		all = append(all, shape)
		room -= len(shape) + len("; ")
	}
	return strings.Join(all, "; ")
}

// findClients looks for the roots among the holders of this process, and then among those of the fleet.
func findClients(ops Operations, roots []*lockRoot) error {
	if len(roots) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), ask.Limit)
	defer cancel()
	own, err := holders(ctx, ops)
	if err != nil {
		return err
	}
	for i := range own {
		claimRoot(roots, &own[i], ownClient)
	}
	var sought []string
	for _, r := range roots {
		if r.kind == outsideSession && len(sought) < maxRootsSought {
			sought = append(sought, fmt.Sprint(r.ServerPID))
		}
	}
	if sought == nil || ops.Fleet() == nil {
		return nil
	}
	answers, _ := ask.Members(ctx, ops, rootSearchLimit, holdersVerb, sought...) // The client of a silent member remains a session of the server.
	for _, answer := range answers {
		for _, row := range answer.Rows {
			h := Holder{Member: answer.Member}
			if len(row) == 1 && json.Unmarshal([]byte(row[0]), &h) == nil {
				claimRoot(roots, &h, membersClient)
			}
		}
	}
	return nil
}

func claimRoot(roots []*lockRoot, h *Holder, kind rootKind) {
	for _, r := range roots {
		if r.kind == outsideSession && h.isProcessOf(&r.HolderRow) {
			query := cmp.Or(h.Query, r.Query)
			r.HolderRow = h.HolderRow
			r.Query = query
			r.kind = kind
			r.member = h.Member
		}
	}
}

// isProcessOf tells prepared transactions apart by their names, since they have no process.
func (h *Holder) isProcessOf(other *frontend.HolderRow) bool {
	if h.Host != other.Host || h.ServerPID != other.ServerPID {
		return false
	}
	return h.ServerPID != 0 || h.Query == other.Query
}

// root is nil unless the holder waits for a lasting root.
func (h *Holder) root() *lockRoot {
	if h.wait == nil {
		return nil
	}
	return h.wait.root
}

// withRoots fills in who blocks whom, and adds a row for each root that is not a holder of this process.
func withRoots(all []Holder) []Holder {
	for i := range len(all) {
		root := all[i].root()
		if root == nil {
			continue
		}
		at := slices.IndexFunc(all, func(h Holder) bool { return h.isProcessOf(&root.HolderRow) })
		if root.kind == ownClient && (at < 0 || all[at].Client != root.Client) {
			continue // It has given up its connection since the check.
		}
		if at < 0 {
			at = len(all)
			all = append(all, Holder{HolderRow: root.HolderRow, Origin: root.origin()})
			all[at].Client = 0 // Here that number is another client's.
		}
		all[i].BlockedBy = &root.ServerPID
		all[at].Blocks++
		all[at].EndWith = root.endWith()
	}
	sortHolders(all)
	return all
}

// mergeRoots leaves one row for a root that several members have listed. It prefers that of the root's own member.
func mergeRoots(all []Holder) []Holder {
	merged := slices.DeleteFunc(slices.Clone(all), func(h Holder) bool { return h.Origin != "" })
	for i := range all {
		root := &all[i]
		if root.Origin == "" {
			continue
		}
		at := slices.IndexFunc(merged, func(h Holder) bool { return h.isProcessOf(&root.HolderRow) })
		if at < 0 {
			merged = append(merged, *root)
			continue
		}
		merged[at].Blocks += root.Blocks
		merged[at].EndWith = cmp.Or(merged[at].EndWith, root.EndWith)
	}
	for i := range merged {
		if h := &merged[i]; h.Client != 0 && h.EndWith != "" {
			h.EndWith = killOnMember(h.Member, h.Client)
		}
	}
	return merged
}
