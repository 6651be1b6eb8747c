package introspect

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/frontend"
	"fencepost/actors/lane"
	"fencepost/actors/lane/pool"
)

// StateCleanup is the state of a server connection that is in use but has no client. Its last client has left behind a running statement, a
// cancel request or session state.
const StateCleanup frontend.HolderState = "cleaning"

// ConnectionHolder describes a server connection that is in use, or a root blocker for which such a connection waits (see RootBlocker).
// Members of a fleet exchange it as JSON, so its fields must not be renamed.
type ConnectionHolder struct {
	Member string `json:"-"` // "" unless the fleet was asked
	frontend.HolderRow

	// BlockedBy is the server PID of the root blocker for which the holder waits, or 0 if that blocker is a prepared transaction. It is nil
	// if no blocker is known.
	BlockedBy *uint32 `json:",omitempty"`
	// Blocks and EndWith are set for a root blocker. Blocks is the number of holders that wait for it. EndWith is the command that ends it,
	// if there is a safe command.
	Blocks  int    `json:",omitempty"`
	EndWith string `json:",omitempty"`
	// Origin is set for a root blocker that is not a holder of this process. It is "server", or "member" followed by a member's name.
	Origin string `json:",omitempty"`

	server serverAddress
	spec   *lane.PoolSpec
	// Wait is nil unless the server was queried about the holder's statement. WhyUnchecked gives the reason if that query has failed or has
	// no answer yet.
	Wait         *StatementWait `json:",omitempty"`
	WhyUnchecked string         `json:",omitempty"`
}

// localHolders returns the holders of this process's server connections, the oldest first. If the error is not nil, the holders on some
// event loops are missing.
func localHolders(ctx context.Context, ops Process) ([]ConnectionHolder, error) {
	asked := ask.SendToEach(ops.System(), ops.Sessions(), func(r chan<- []frontend.HolderRow) any { return &frontend.DescribeHolders{Reply: r} })
	rows, lanesErr := ask.LaneRows(ctx, ops)
	answers, err := ask.CollectReplies(ctx, asked)
	type server struct {
		host string
		pid  uint32
	}
	var all []ConnectionHolder
	places := map[server]int{}
	for _, r := range slices.Concat(answers...) {
		places[server{r.Host, r.ServerPID}] = len(all)
		all = append(all, ConnectionHolder{HolderRow: r})
	}
	for i := range rows {
		key := rows[i].Pool
		for _, b := range rows[i].Backends {
			at, isHeld := places[server{b.Host, b.PID}]
			isCleaning := !key.Listens && (b.State == pool.Cleaning || IsBeingCanceled(&b))
			switch {
			case isHeld: // The client may have left between the sessions' answer and the lanes' answer.
			case isCleaning:
				at = len(all)
				since := max(time.Since(b.Since), 0)
				all = append(all, ConnectionHolder{HolderRow: frontend.HolderRow{Pool: key.Shared(), User: key.ServerUser, Application: b.ApplicationName,
					State: StateCleanup, Held: since, InState: since, Host: b.Host, ServerPID: b.PID}})
			default:
				continue
			}
			all[at].spec = rows[i].Spec
			all[at].server = addressOfBackend(&b)
		}
	}
	sortHolders(all)
	return all, cmp.Or(err, lanesErr)
}

func addressOfBackend(b *lane.BackendRow) serverAddress {
	server := serverAddress{host: b.Host}
	if addr, err := netip.ParseAddr(b.Remote); err == nil {
		server.addr = netip.AddrPortFrom(addr, b.RemotePort).String()
	}
	return server
}

// holdersWithBlockers returns the result of localHolders together with the root blockers. It checks a server for locks only if a statement
// has run there for a long time. The result gaps has a message for each server that could not be checked.
func holdersWithBlockers(ctx context.Context, ops Process) (all []ConnectionHolder, gaps []string, err error) {
	all, err = localHolders(ctx, ops)
	if err != nil {
		return all, nil, err
	}
	ops.LockWaitChecker().annotateLockWaits(ctx, ops, all, func(h *ConnectionHolder) bool { return h.InState >= frontend.LongWaitThreshold })
	for i := range all {
		if h := &all[i]; h.WhyUnchecked != "" {
			gaps = append(gaps, fmt.Sprintf("the locks on %s are unknown: %s", h.Host, h.WhyUnchecked))
		}
	}
	slices.Sort(gaps)
	return withBlockerRows(all), slices.Compact(gaps), nil
}

// sortHolders puts the root blockers first, and then sorts by how long the connection has been held, the longest first.
func sortHolders(all []ConnectionHolder) {
	slices.SortStableFunc(all, func(a, b ConnectionHolder) int {
		return cmp.Or(cmp.Compare(b.Blocks, a.Blocks), cmp.Compare(b.Held, a.Held), cmp.Compare(a.Client, b.Client))
	})
}

// ReportScope selects which processes a report on holders or queries covers, and how queries are grouped.
type ReportScope struct {
	Fleet         bool // covers all members; without a fleet, only this process
	ByApplication bool
}

// ListConnectionHolders returns the holders of server connections: first the root blockers, then the oldest holders. gaps are messages that
// say which data is missing or incomplete.
func ListConnectionHolders(ctx context.Context, ops Process, s ReportScope) (all []ConnectionHolder, gaps []string, err error) {
	if !s.Fleet || ops.Fleet() == nil {
		return holdersWithBlockers(ctx, ops)
	}
	gaps, err = collectFromMembers(ctx, ops, func(member string, h ConnectionHolder) {
		h.Member = member
		all = append(all, h)
	}, ShowHoldersVerb)
	all = mergeDuplicateBlockers(all)
	sortHolders(all)
	return all, gaps, err
}

// Timeout returns how long a caller should wait for the report. For a fleet, that is longer than the members have to answer.
func (s ReportScope) Timeout() time.Duration {
	if s.Fleet {
		return ask.MemberTimeout
	}
	return ask.LocalTimeout
}
