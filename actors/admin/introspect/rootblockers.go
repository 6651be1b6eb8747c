package introspect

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
	"fencepost/actors/admin/lockgraph"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/internal/querystats"
	"fencepost/internal/sqltext"
)

// This file finds out whose session is at the root of a chain of lock waits, and adds that root blocker to the list of holders.

const (
	// MinBlockerAge is the minimum age of a transaction that is reported as a blocker. Younger transactions merely take turns at a lock,
	// and ending one of them would not help.
	MinBlockerAge = frontend.LongWaitThreshold / 2
	// blockerSearchTimeout is how long other members have to answer whether a root blocker is one of their clients.
	blockerSearchTimeout = time.Second
	// maxBlockersSought bounds the number of root blockers that other members are asked about at once.
	maxBlockersSought = 8

	statePrepared frontend.HolderState = "prepared"
	// StateHiddenByServer is the state of a root blocker whose activity the server does not show to our role.
	StateHiddenByServer frontend.HolderState = "unknown"
)

// RootBlockerKind says whose session a RootBlocker is.
type RootBlockerKind uint8

// The kinds of root blocker.
const (
	BlockerDirectSession RootBlockerKind = iota
	BlockerLocalClient
	BlockerOtherMemberClient
	BlockerPreparedTxn
	BlockerBackgroundProcess
)

// RootBlocker holds a lock for which holders wait, directly or through others, and waits for no lock itself.
// The sessions in StatementWait.Ahead are described in the same way.
type RootBlocker struct {
	frontend.HolderRow
	Kind       RootBlockerKind
	Member     string // set for a BlockerOtherMemberClient
	ForStandby bool   // its commit waits for a synchronous standby
	// StrongLock and Place describe a session in StatementWait.Ahead. StrongLock is the lock mode for which the session waits. Place orders
	// such sessions, starting from the front of their lock queue.
	StrongLock string
	Place      int
	// CheckAge is how long ago the state and the durations were read from the server, which was at checkedAt.
	CheckAge  time.Duration
	checkedAt time.Time
}

// statementWaitsFromGraph returns what each active holder of one server waits for, by server PID. The parameter asked is when the lock
// check began. The call blocks for ask.LocalTimeout at most.
func statementWaitsFromGraph(ops Process, graph *lockgraph.Graph, active []ConnectionHolder, asked time.Time) (map[uint32]*StatementWait, error) {
	waits := map[uint32]*StatementWait{}
	byProcess := map[*lockgraph.ServerProcess]*RootBlocker{}
	var roots []*RootBlocker
	describe := func(p *lockgraph.ServerProcess) *RootBlocker {
		if byProcess[p] == nil {
			byProcess[p] = newRootBlocker(p, active[0].Host)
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
		wait := &StatementWait{query: h.Query, ForLock: len(p.Blockers) > 0, IsAdvisory: p.WaitEvent == "advisory", ForStandby: p.WaitsForSyncStandby()}
		waits[p.PID] = wait
		wait.IsBrief = graph.HasJustBegunToWait(p.PID, MinBlockerAge)
		root := graph.Root(p.PID)
		if root == nil || root.IsUnconfirmed {
			continue
		}
		wait.Root = describe(root)
		for _, ahead := range graph.StrongLockWaitersAhead(p.PID) {
			wait.Ahead = append(wait.Ahead, describe(ahead))
		}
	}
	// A client that got its connection after the check began is not the blocker that the server reported.
	leastAge := max(MinBlockerAge, time.Since(asked))
	if err := matchBlockersToClients(ops, roots); err != nil {
		return nil, err
	}
	for pid, wait := range waits {
		if wait.Root != nil && !wait.Root.isOldEnoughToBlame(graph.Processes[pid], leastAge) {
			wait.Root = nil
		}
	}
	return waits, nil
}

// isOldEnoughToBlame reports whether the root blocker is at least leastAge old. A background process of the server always counts as old
// enough, and so does a blocker whose age the server hides.
func (r *RootBlocker) isOldEnoughToBlame(victim *lockgraph.ServerProcess, leastAge time.Duration) bool {
	age := cmp.Or(r.InTransaction, r.Held)
	if victim.WaitEvent == "advisory" { // An advisory lock can outlast its transaction.
		age = r.Held
	}
	return r.State == StateHiddenByServer || r.Kind == BlockerBackgroundProcess || age >= leastAge
}

// newRootBlocker builds a RootBlocker from the server's description of a process.
func newRootBlocker(p *lockgraph.ServerProcess, host string) *RootBlocker {
	r := &RootBlocker{ForStandby: p.WaitsForSyncStandby(), StrongLock: p.StrongLock, checkedAt: time.Now()}
	r.HolderRow = frontend.HolderRow{Pool: lane.PoolKey{Database: p.Database, ServerUser: p.User}, User: p.User, Application: p.Application,
		State: cmp.Or(frontend.HolderState(p.State), StateHiddenByServer), Host: host, ServerPID: p.PID,
		Held: max(p.InTransaction, p.InState), InState: p.InState, InTransaction: p.InTransaction}
	if addr, err := netip.ParseAddr(p.Addr); err == nil {
		r.Remote = netip.AddrPortFrom(addr, p.Port)
	}
	switch {
	case p.PID == 0:
		r.Kind = BlockerPreparedTxn
		r.State = statePrepared
		r.Query = "prepare transaction '" + strings.ReplaceAll(p.GID, "'", "''") + "'"
	case p.User == "":
		r.Kind = BlockerBackgroundProcess
	case r.State == frontend.Active, r.State == frontend.IdleInTransaction:
		// In any other state the statement may have had a syntax error. Any of its words could then be a secret.
		r.Query = statementShapes(p.Query)
	}
	return r
}

// statementShapes returns the statements in a query text from pg_stat_activity without their constants and comments, such as "select ?".
func statementShapes(text string) string {
	const usuallyCutAt = 1020 // bytes: the default of track_activity_query_size, less room for one multibyte character
	lexer := sqltext.NewLexer([]byte(text))
	var all []string
	for room := querystats.MaxShapeTextBytes; room > 0; {
		shape := lexer.NextShapeText(len(text) >= usuallyCutAt, room)
		if shape == "" {
			break
		}
		all = append(all, shape)
		room -= len(shape) + len("; ")
	}
	return strings.Join(all, "; ")
}

// matchBlockersToClients finds out which root blockers are Fencepost's own clients, and updates them. It searches the holders of this
// process first, and then asks the other members of the fleet.
func matchBlockersToClients(ops Process, roots []*RootBlocker) error {
	if len(roots) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), ask.LocalTimeout)
	defer cancel()
	own, err := localHolders(ctx, ops)
	if err != nil {
		return err
	}
	for i := range own {
		attributeBlockerToHolder(roots, &own[i], BlockerLocalClient)
	}
	var sought []string
	for _, r := range roots {
		if r.Kind == BlockerDirectSession && len(sought) < maxBlockersSought {
			sought = append(sought, fmt.Sprint(r.ServerPID))
		}
	}
	if sought == nil || ops.Fleet() == nil {
		return nil
	}
	// If a member does not answer, its client stays a BlockerDirectSession.
	answers, _ := ask.RunOnAllMembers(ctx, ops, blockerSearchTimeout, ShowHoldersVerb, sought...)
	for _, answer := range answers {
		for _, row := range answer.Rows {
			h := ConnectionHolder{Member: answer.Member}
			if len(row) == 1 && json.Unmarshal([]byte(row[0]), &h) == nil {
				attributeBlockerToHolder(roots, &h, BlockerOtherMemberClient)
			}
		}
	}
	return nil
}

func attributeBlockerToHolder(roots []*RootBlocker, h *ConnectionHolder, kind RootBlockerKind) {
	for _, r := range roots {
		if r.Kind == BlockerDirectSession && h.isSameServerProcess(&r.HolderRow) {
			query := cmp.Or(h.Query, r.Query)
			r.HolderRow = h.HolderRow
			r.Query = query
			r.Kind = kind
			r.Member = h.Member
		}
	}
}

// isSameServerProcess reports whether h and other describe the same server process. Prepared transactions have no process, so they are
// compared by their names, which are in Query.
func (h *ConnectionHolder) isSameServerProcess(other *frontend.HolderRow) bool {
	if h.Host != other.Host || h.ServerPID != other.ServerPID {
		return false
	}
	return h.ServerPID != 0 || h.Query == other.Query
}

// Root returns the root blocker, the session at the head of the chain of lock waits in which the holder waits. It returns nil unless a
// blocker was found that keeps its lock for long.
func (h *ConnectionHolder) Root() *RootBlocker {
	if h.Wait == nil {
		return nil
	}
	return h.Wait.Root
}

// withBlockerRows fills in BlockedBy, Blocks and EndWith. It adds a row for each root blocker that is not a holder of this process.
func withBlockerRows(all []ConnectionHolder) []ConnectionHolder {
	for i := range len(all) {
		root := all[i].Root()
		if root == nil {
			continue
		}
		at := slices.IndexFunc(all, func(h ConnectionHolder) bool { return h.isSameServerProcess(&root.HolderRow) })
		if root.Kind == BlockerLocalClient && (at < 0 || all[at].Client != root.Client) {
			continue // The blocking client has released its connection since the check.
		}
		if at < 0 {
			at = len(all)
			all = append(all, ConnectionHolder{HolderRow: root.HolderRow, Origin: root.originColumn()})
			all[at].Client = 0 // In this process, that ID would name a different client.
		}
		all[i].BlockedBy = &root.ServerPID
		all[at].Blocks++
		all[at].EndWith = root.TerminateCommand()
	}
	sortHolders(all)
	return all
}

// mergeDuplicateBlockers keeps one row for each root blocker that several members have listed. It prefers the row from the member whose
// client the blocker is.
func mergeDuplicateBlockers(all []ConnectionHolder) []ConnectionHolder {
	merged := slices.DeleteFunc(slices.Clone(all), func(h ConnectionHolder) bool { return h.Origin != "" })
	for i := range all {
		root := &all[i]
		if root.Origin == "" {
			continue
		}
		at := slices.IndexFunc(merged, func(h ConnectionHolder) bool { return h.isSameServerProcess(&root.HolderRow) })
		if at < 0 {
			merged = append(merged, *root)
			continue
		}
		merged[at].Blocks += root.Blocks
		merged[at].EndWith = cmp.Or(merged[at].EndWith, root.EndWith)
	}
	for i := range merged {
		if h := &merged[i]; h.Client != 0 && h.EndWith != "" {
			h.EndWith = killClientOnMemberText(h.Member, h.Client)
		}
	}
	return merged
}

// originColumn returns the value of the column origin in SHOW HOLDERS, for a root blocker that is not a holder of this process.
func (r *RootBlocker) originColumn() string {
	if r.Kind == BlockerOtherMemberClient {
		return "member " + r.Member
	}
	return "server"
}

// IsPgDump reports whether the session belongs to pg_dump. Such a session can be idle in its transaction for a long time while the backup
// runs.
func (r *RootBlocker) IsPgDump() bool { return r.Application == "pg_dump" }

// TerminateCommand returns the command that ends the root blocker. It returns "" if ending the blocker could lose a commit or a backup, or
// harm the server. It also returns "" for a connection whose client has already left (StateCleanup).
func (r *RootBlocker) TerminateCommand() string {
	switch {
	case r.ForStandby, r.Kind == BlockerPreparedTxn, r.Kind == BlockerBackgroundProcess, r.State == StateCleanup, r.IsPgDump():
		return ""
	case r.Kind == BlockerLocalClient:
		return fmt.Sprintf("KILL_CLIENT %d", r.Client)
	case r.Kind == BlockerOtherMemberClient:
		return killClientOnMemberText(r.Member, r.Client)
	}
	return fmt.Sprintf("SELECT pg_terminate_backend(%d)", r.ServerPID)
}

// killClientOnMemberText returns a KILL_CLIENT command prefixed with the member on which to run it. The text is deliberately not a valid
// command, because on another member the same ID would end the wrong client.
func killClientOnMemberText(member string, client uint64) string {
	return fmt.Sprintf("on member %s: KILL_CLIENT %d", member, client)
}
