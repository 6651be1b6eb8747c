package survey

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

// Cleaning is the state of a server connection that is in use without a client: the last one has left a statement, a cancel or a
// session behind.
const Cleaning frontend.HolderState = "cleaning"

// Holder is a server connection in use, or the root of a chain of locks for which one waits.
// Members of a fleet send it as JSON, so its fields keep their names.
type Holder struct {
	Member string `json:"-"` // "" unless the fleet was asked
	frontend.HolderRow

	// BlockedBy is the server process at the root of the chain of locks in which the holder waits, or 0 for a prepared transaction.
	// It is nil if none is known.
	BlockedBy *uint32 `json:",omitempty"`
	// Blocks is the number of holders that wait for this root, and EndWith the command that ends it, if there is a safe one.
	Blocks  int    `json:",omitempty"`
	EndWith string `json:",omitempty"`
	// Origin is set for a root that is not a holder of this process. It is "server", or "member" and a name.
	Origin string `json:",omitempty"`

	server serverAddress
	spec   *lane.PoolSpec
	// Wait is nil unless the server was queried about the holder's statement. WhyUnchecked is set if that has failed.
	Wait         *ServerWait `json:",omitempty"`
	WhyUnchecked string      `json:",omitempty"`
}

// holders asks who holds server connections here; the oldest first. With an error some loops are missing.
func holders(ctx context.Context, ops Process) ([]Holder, error) {
	asked := ask.Send(ops.System(), ops.Sessions(), func(r chan<- []frontend.HolderRow) any { return &frontend.DescribeHolders{Reply: r} })
	rows, lanesErr := ask.Lanes(ctx, ops)
	answers, err := ask.Collect(ctx, asked)
	type server struct {
		host string
		pid  uint32
	}
	var all []Holder
	places := map[server]int{}
	for _, r := range slices.Concat(answers...) {
		places[server{r.Host, r.ServerPID}] = len(all)
		all = append(all, Holder{HolderRow: r})
	}
	for i := range rows {
		key := rows[i].Pool
		for _, b := range rows[i].Backends {
			at, isHeld := places[server{b.Host, b.PID}]
			isCleaning := !key.Listens && (b.State == pool.Cleaning || BeingCanceled(&b))
			switch {
			case isHeld: // Its client may have left between the two answers.
			case isCleaning:
				at = len(all)
				since := max(time.Since(b.Since), 0)
				all = append(all, Holder{HolderRow: frontend.HolderRow{Pool: key.Shared(), User: key.ServerUser, Application: b.ApplicationName,
					State: Cleaning, Held: since, InState: since, Host: b.Host, ServerPID: b.PID}})
			default:
				continue
			}
			all[at].spec = rows[i].Spec
			all[at].server = serverOf(&b)
		}
	}
	sortHolders(all)
	return all, cmp.Or(err, lanesErr)
}

func serverOf(b *lane.BackendRow) serverAddress {
	server := serverAddress{host: b.Host}
	if addr, err := netip.ParseAddr(b.Remote); err == nil {
		server.addr = netip.AddrPortFrom(addr, b.RemotePort).String()
	}
	return server
}

// holdersAndRoots is holders with what blocks them, if a statement has run for long. gaps name the servers that could not be checked.
func holdersAndRoots(ctx context.Context, ops Process) (all []Holder, gaps []string, err error) {
	all, err = holders(ctx, ops)
	if err != nil {
		return all, nil, err
	}
	ops.LockChecks().annotate(ctx, ops, all, func(h *Holder) bool { return h.InState >= frontend.LongWait })
	for i := range all {
		if h := &all[i]; h.WhyUnchecked != "" {
			gaps = append(gaps, fmt.Sprintf("the locks on %s are unknown: %s", h.Host, h.WhyUnchecked))
		}
	}
	slices.Sort(gaps)
	return withRoots(all), slices.Compact(gaps), nil
}

// sortHolders puts the roots of lock chains first, and then the oldest.
func sortHolders(all []Holder) {
	slices.SortStableFunc(all, func(a, b Holder) int {
		return cmp.Or(cmp.Compare(b.Blocks, a.Blocks), cmp.Compare(b.Held, a.Held), cmp.Compare(a.Client, b.Client))
	})
}

// Scope says whose holders or queries are wanted.
type Scope struct {
	Fleet         bool // of all members; without a fleet, of this process
	ByApplication bool
}

// Holders returns who holds server connections: the roots of lock chains first, then the oldest. gaps say what is missing or incomplete.
func Holders(ctx context.Context, ops Process, s Scope) (all []Holder, gaps []string, err error) {
	if !s.Fleet || ops.Fleet() == nil {
		return holdersAndRoots(ctx, ops)
	}
	gaps, err = fromMembers(ctx, ops, func(member string, h Holder) {
		h.Member = member
		all = append(all, h)
	}, HoldersVerb)
	all = mergeRoots(all)
	sortHolders(all)
	return all, gaps, err
}

// Limit is how long those in the scope have to answer.
func (s Scope) Limit() time.Duration {
	if s.Fleet {
		return ask.MemberLimit
	}
	return ask.Limit
}
