package orders

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// This file is what must hold at every member: SWITCHOVER and PAUSE FLEET. A member that is not heard goes on writing, so it must be
// named by an operator who knows that it is stopped.

// roll is who is in the fleet, as this member knows it.
type roll struct {
	alive, dead   []cluster.MemberRow
	missing, left []string // names, sorted
	unknown       int      // how many more are missing, whose names are not known
	size          int      // fleet_size
}

// callRoll asks the fleet's actor who is there; nil without a fleet.
func (x *Command) callRoll() (*roll, error) {
	d, err := ask.Fleet(x.ctx, x.ops)
	if d == nil || err != nil {
		return nil, err
	}
	return rollOf(d), nil
}

func rollOf(d *cluster.Description) *roll {
	r := &roll{unknown: d.Unknown, size: d.Size}
	for _, m := range d.Members {
		switch m.State {
		case cluster.Alive:
			r.alive = append(r.alive, m)
		case cluster.Dead:
			r.dead = append(r.dead, m)
			r.missing = append(r.missing, m.Member)
		case cluster.Left:
			r.left = append(r.left, m.Member)
		}
	}
	r.missing = slices.Compact(r.missing)
	return r
}

func (r *roll) isAlive(name string) bool {
	return slices.ContainsFunc(r.alive, func(m cluster.MemberRow) bool { return m.Member == name })
}

func (r *roll) has(name string) bool {
	return r.isAlive(name) || slices.Contains(r.missing, name) || slices.Contains(r.left, name)
}

var errNoFleet = pgerr.ConsoleError("no fleet is configured")

// checkNames refuses names that make no sense after WITHOUT.
func (r *roll) checkNames(without []string) error {
	for _, name := range without {
		switch {
		case r == nil:
			return errNoFleet
		case slices.Contains(r.missing, name):
		case r.isAlive(name):
			return pgerr.ConsoleError("member " + name + " is alive, so it cannot be left out")
		case !r.has(name) && len(r.alive) >= r.size: // In a smaller fleet, a script may name a member that stopped long ago.
			return pgerr.ConsoleError("no such member: " + name)
		}
	}
	return nil
}

// complete refuses while a member is missing that is not named.
func (r *roll) complete(without []string) error {
	if r == nil {
		return nil
	}
	unnamed := slices.DeleteFunc(slices.Clone(r.missing), func(name string) bool { return slices.Contains(without, name) })
	namesOfUnknown := slices.DeleteFunc(slices.Clone(without), r.has)
	if len(unnamed) == 0 && len(namesOfUnknown) >= r.unknown {
		return nil
	}
	why := fmt.Sprintf("%d of %d members are reachable", len(r.alive), len(r.alive)+len(r.missing)+r.unknown)
	if len(unnamed) == 0 {
		return pgerr.ConsoleError(why + "; this member does not know the others by name").
			WithHint(fmt.Sprintf("fleet_size expects %d members with different names. Start the others. If there are no others, lower fleet_size and run RELOAD.", r.size))
	}
	return pgerr.ConsoleError(why + "; unreachable: " + strings.Join(unnamed, ", ")).
		WithDetail(r.explainNamesakes(unnamed)).
		WithHint(`An unreachable member may still be writing. If it is stopped, run DISMISS "member", or add WITHOUT "member" to this command.`)
}

// explainNamesakes has a line for each of these missing members whose name the operator also sees as alive.
func (r *roll) explainNamesakes(names []string) string {
	var lines []string
	for _, m := range r.dead {
		if slices.Contains(names, m.Member) && r.isAlive(m.Member) {
			lines = append(lines, fmt.Sprintf("The unreachable %s is another process of that name, at %s. "+
				"DISMISS and WITHOUT do not affect the one that is alive.", m.Member, m.Address))
		}
	}
	return strings.Join(lines, "\n")
}

// Dismiss is DISMISS: the operator says that a missing member is stopped.
func (x *Command) Dismiss(name string) error {
	r, err := x.callRoll()
	switch {
	case err != nil:
		return err
	case r == nil:
		return errNoFleet
	case slices.Contains(r.missing, name):
	case r.isAlive(name):
		return pgerr.ConsoleError("member " + name + " is alive, so it cannot be dismissed")
	case r.has(name):
		return nil
	case r.unknown == 0:
		return pgerr.ConsoleError("no such member: " + name)
	}
	x.ops.System().Root.Send(x.ops.Fleet(), &cluster.Dismiss{Member: name})
	return nil
}

// unasked names a member that is alive and is not among those that were asked; "" if there is none.
func (r *roll) unasked(answers []cluster.Answer) string {
	if r == nil {
		return ""
	}
	for _, m := range r.alive {
		if !slices.ContainsFunc(answers, func(a cluster.Answer) bool { return a.Boot.String() == m.Boot }) {
			return m.Member
		}
	}
	return ""
}

// stillWhole reports who fell silent, or came, while the others carried something out.
func (x *Command) stillWhole(answers []cluster.Answer, without []string) error {
	r, err := x.callRoll()
	if err := firstError(err, r.complete(without)); err != nil {
		return err
	}
	if name := r.unasked(answers); name != "" {
		return pgerr.ConsoleError("member " + name + " joined in the meantime and has not run the command")
	}
	return nil
}

// firstError is the first one that is not nil.
func firstError(all ...error) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}
