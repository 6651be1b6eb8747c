package survey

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
	// LastingRoot is the age from which a transaction is blamed. Younger ones take turns, and ending one of them would not help.
	LastingRoot = frontend.LongWait / 2
	// rootSearchLimit is how long other members have to say that a root is their client.
	rootSearchLimit = time.Second
	// maxRootsSought bounds the request to them.
	maxRootsSought = 8

	statePrepared frontend.HolderState = "prepared"
	// StateUnknown is that of a root whose activity the server withholds.
	StateUnknown frontend.HolderState = "unknown"
)

// RootKind says whose session a LockRoot is.
type RootKind uint8

// The kinds of roots.
const (
	OutsideSession RootKind = iota
	OwnClient
	MembersClient
	PreparedTransaction
	ServerProcess
)

// LockRoot holds a lock for which holders wait, directly or through others, and waits for no lock itself.
// The sessions in ServerWait.Ahead are described in the same way.
type LockRoot struct {
	frontend.HolderRow
	Kind       RootKind
	Member     string // of a MembersClient
	ForStandby bool   // its commit waits for a synchronous standby
	// StrongLock is the mode for which a session in ServerWait.Ahead waits, and Place orders such sessions from the front of their queue.
	StrongLock string
	Place      int
	// CheckAge is how long ago the state and the durations were read, and checked is when.
	CheckAge time.Duration
	checked  time.Time
}

// serverWaits reads from a graph what the active holders of one server wait for. It blocks for ask.Limit at most.
func serverWaits(ops Process, graph *locks.Graph, active []Holder, asked time.Time) (map[uint32]*ServerWait, error) {
	waits := map[uint32]*ServerWait{}
	byProcess := map[*locks.Process]*LockRoot{}
	var roots []*LockRoot
	describe := func(p *locks.Process) *LockRoot {
		if byProcess[p] == nil {
			byProcess[p] = newLockRoot(p, active[0].Host)
			byProcess[p].Place = graph.Place(p.PID)
			roots = append(roots, byProcess[p])
		}
		return byProcess[p]
	}
	for i := range active {
		h := &active[i]
		p := graph.Processes[h.ServerPID]
		if p == nil {
			continue
		}
		wait := &ServerWait{query: h.Query, ForLock: len(p.Blockers) > 0, IsAdvisory: p.WaitEvent == "advisory", ForStandby: p.WaitsForStandby()}
		waits[p.PID] = wait
		wait.IsBrief = graph.HasJustBegunToWait(p.PID, LastingRoot)
		root := graph.Root(p.PID)
		if root == nil || root.IsUnconfirmed {
			continue
		}
		wait.Root = describe(root)
		for _, ahead := range graph.Ahead(p.PID) {
			wait.Ahead = append(wait.Ahead, describe(ahead))
		}
	}
	// A client that got its connection after the check began is not the one that the server has named.
	leastAge := max(LastingRoot, time.Since(asked))
	if err := findClients(ops, roots); err != nil {
		return nil, err
	}
	for pid, wait := range waits {
		if wait.Root != nil && !wait.Root.isLasting(graph.Processes[pid], leastAge) {
			wait.Root = nil
		}
	}
	return waits, nil
}

// isLasting takes a root of unknown age for an old one.
func (r *LockRoot) isLasting(victim *locks.Process, leastAge time.Duration) bool {
	age := cmp.Or(r.InTransaction, r.Held)
	if victim.WaitEvent == "advisory" { // Such a lock can outlast its transaction.
		age = r.Held
	}
	return r.State == StateUnknown || r.Kind == ServerProcess || age >= leastAge
}

// newLockRoot describes a root by what the server says of it.
func newLockRoot(p *locks.Process, host string) *LockRoot {
	r := &LockRoot{ForStandby: p.WaitsForStandby(), StrongLock: p.StrongLock, checked: time.Now()}
	r.HolderRow = frontend.HolderRow{Pool: lane.PoolKey{Database: p.Database, ServerUser: p.User}, User: p.User, Application: p.Application,
		State: cmp.Or(frontend.HolderState(p.State), StateUnknown), Host: host, ServerPID: p.PID,
		Held: max(p.InTransaction, p.InState), InState: p.InState, InTransaction: p.InTransaction}
	if addr, err := netip.ParseAddr(p.Addr); err == nil {
		r.Remote = netip.AddrPortFrom(addr, p.Port)
	}
	switch {
	case p.PID == 0:
		r.Kind = PreparedTransaction
		r.State = statePrepared
		r.Query = "prepare transaction '" + strings.ReplaceAll(p.GID, "'", "''") + "'"
	case p.User == "":
		r.Kind = ServerProcess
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
func findClients(ops Process, roots []*LockRoot) error {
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
		claimRoot(roots, &own[i], OwnClient)
	}
	var sought []string
	for _, r := range roots {
		if r.Kind == OutsideSession && len(sought) < maxRootsSought {
			sought = append(sought, fmt.Sprint(r.ServerPID))
		}
	}
	if sought == nil || ops.Fleet() == nil {
		return nil
	}
	answers, _ := ask.Members(ctx, ops, rootSearchLimit, HoldersVerb, sought...) // The client of a silent member remains a session of the server.
	for _, answer := range answers {
		for _, row := range answer.Rows {
			h := Holder{Member: answer.Member}
			if len(row) == 1 && json.Unmarshal([]byte(row[0]), &h) == nil {
				claimRoot(roots, &h, MembersClient)
			}
		}
	}
	return nil
}

func claimRoot(roots []*LockRoot, h *Holder, kind RootKind) {
	for _, r := range roots {
		if r.Kind == OutsideSession && h.isProcessOf(&r.HolderRow) {
			query := cmp.Or(h.Query, r.Query)
			r.HolderRow = h.HolderRow
			r.Query = query
			r.Kind = kind
			r.Member = h.Member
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

// Root is nil unless the holder waits for a lasting root.
func (h *Holder) Root() *LockRoot {
	if h.Wait == nil {
		return nil
	}
	return h.Wait.Root
}

// withRoots fills in who blocks whom, and adds a row for each root that is not a holder of this process.
func withRoots(all []Holder) []Holder {
	for i := range len(all) {
		root := all[i].Root()
		if root == nil {
			continue
		}
		at := slices.IndexFunc(all, func(h Holder) bool { return h.isProcessOf(&root.HolderRow) })
		if root.Kind == OwnClient && (at < 0 || all[at].Client != root.Client) {
			continue // It has given up its connection since the check.
		}
		if at < 0 {
			at = len(all)
			all = append(all, Holder{HolderRow: root.HolderRow, Origin: root.origin()})
			all[at].Client = 0 // Here that number is another client's.
		}
		all[i].BlockedBy = &root.ServerPID
		all[at].Blocks++
		all[at].EndWith = root.EndWith()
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

// origin is the column of SHOW HOLDERS for a root that is not a holder of this process.
func (r *LockRoot) origin() string {
	if r.Kind == MembersClient {
		return "member " + r.Member
	}
	return "server"
}

// IsBackup reports whether the session is one of pg_dump. Such a session can be idle in its transaction for long while the backup runs.
func (r *LockRoot) IsBackup() bool { return r.Application == "pg_dump" }

// EndWith is the command that ends the root. It is empty where that could lose a commit or a backup, or harm the server.
func (r *LockRoot) EndWith() string {
	switch {
	case r.ForStandby, r.Kind == PreparedTransaction, r.Kind == ServerProcess, r.State == Cleaning, r.IsBackup():
		return ""
	case r.Kind == OwnClient:
		return fmt.Sprintf("KILL_CLIENT %d", r.Client)
	case r.Kind == MembersClient:
		return killOnMember(r.Member, r.Client)
	}
	return fmt.Sprintf("SELECT pg_terminate_backend(%d)", r.ServerPID)
}

// killOnMember is not valid as it stands, because on another member the command would end the wrong client.
func killOnMember(member string, client uint64) string {
	return fmt.Sprintf("on member %s: KILL_CLIENT %d", member, client)
}
