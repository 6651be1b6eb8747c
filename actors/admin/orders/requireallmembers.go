package orders

import (
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/admin/ask"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// This file checks that no member is missing for the commands that must take effect at every member: SWITCHOVER and PAUSE FLEET. An
// unreachable member goes on writing, so an operator who knows that it is stopped must name it explicitly.

// roster lists the members of the fleet, as this member knows them.
type roster struct {
	alive, dead    []cluster.MemberRow
	missing, left  []string // names, sorted
	unnamedMissing int      // how many more are missing, whose names are not known
	fleetSize      int      // fleet_size
}

// fetchRoster asks the fleet's actor for the current members. It returns nil if there is no fleet.
func (x *Command) fetchRoster() (*roster, error) {
	d, err := ask.DescribeFleet(x.ctx, x.ops)
	if d == nil || err != nil {
		return nil, err
	}
	return newRoster(d), nil
}

func newRoster(d *cluster.Description) *roster {
	r := &roster{unnamedMissing: d.Unknown, fleetSize: d.Size}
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

func (r *roster) isAlive(name string) bool {
	return slices.ContainsFunc(r.alive, func(m cluster.MemberRow) bool { return m.Member == name })
}

func (r *roster) knowsMember(name string) bool {
	return r.isAlive(name) || slices.Contains(r.missing, name) || slices.Contains(r.left, name)
}

var errNoFleet = pgerr.ConsoleError("no fleet is configured")

// checkWithoutNames validates the member names that follow WITHOUT. It refuses a member that is alive, and an unknown name if the fleet is
// complete. r is nil without a fleet, and then any name is refused.
func (r *roster) checkWithoutNames(without []string) error {
	for _, name := range without {
		switch {
		case r == nil:
			return errNoFleet
		case slices.Contains(r.missing, name):
		case r.isAlive(name):
			return pgerr.ConsoleError("member " + name + " is alive, so it cannot be left out")
		case !r.knowsMember(name) && len(r.alive) >= r.fleetSize:
			// While the fleet is below fleet_size, a script may name a member that stopped long ago.
			return pgerr.ConsoleError("no such member: " + name)
		}
	}
	return nil
}

// checkNoneMissing returns an error if a member is missing and is not among the names that follow WITHOUT. r may be nil.
func (r *roster) checkNoneMissing(without []string) error {
	if r == nil {
		return nil
	}
	if err := r.checkNoneTooOld(); err != nil {
		return err
	}
	unnamed := slices.DeleteFunc(slices.Clone(r.missing), func(name string) bool { return slices.Contains(without, name) })
	namesOfUnknown := slices.DeleteFunc(slices.Clone(without), r.knowsMember)
	if len(unnamed) == 0 && len(namesOfUnknown) >= r.unnamedMissing {
		return nil
	}
	why := fmt.Sprintf("%d of %d members are reachable", len(r.alive), len(r.alive)+len(r.missing)+r.unnamedMissing)
	if len(unnamed) == 0 {
		return pgerr.ConsoleError(why + "; this member does not know the others by name").
			WithHint(fmt.Sprintf("fleet_size expects %d members with different names. Start the others. If there are no others, lower fleet_size and run RELOAD.", r.fleetSize))
	}
	return pgerr.ConsoleError(why + "; unreachable: " + strings.Join(unnamed, ", ")).
		WithDetail(r.explainDuplicateNames(unnamed)).
		WithHint(`An unreachable member may still be writing. If it is stopped, run DISMISS "member", or add WITHOUT "member" to this command.`)
}

// checkNoneTooOld returns an error if a member runs a version that is too old. WITHOUT does not excuse it, because it is known to be running.
func (r *roster) checkNoneTooOld() error {
	for _, m := range r.dead {
		if m.IsTooOld {
			return tooOldError(m)
		}
	}
	return nil
}

func tooOldError(m cluster.MemberRow) error {
	return pgerr.ConsoleError(fmt.Sprintf("member %s runs version %s, which is too old for this fleet", m.Member, m.Version)).
		WithHint("It may still be writing. Upgrade it or stop it.")
}

// explainDuplicateNames returns a line for each of the named missing members that shares its name with a live member.
func (r *roster) explainDuplicateNames(names []string) string {
	var lines []string
	for _, m := range r.dead {
		if slices.Contains(names, m.Member) && r.isAlive(m.Member) {
			lines = append(lines, fmt.Sprintf("The unreachable %s is another process of that name, at %s. "+
				"DISMISS and WITHOUT do not affect the one that is alive.", m.Member, m.Address))
		}
	}
	return strings.Join(lines, "\n")
}

// DismissMember runs DISMISS, by which the operator confirms that a missing member is stopped.
func (x *Command) DismissMember(name string) error {
	r, err := x.fetchRoster()
	switch {
	case err != nil:
		return err
	case r == nil:
		return errNoFleet
	case slices.Contains(r.missing, name):
		if at := slices.IndexFunc(r.dead, func(m cluster.MemberRow) bool { return m.Member == name && m.IsTooOld }); at >= 0 {
			return tooOldError(r.dead[at])
		}
	case r.isAlive(name):
		return pgerr.ConsoleError("member " + name + " is alive, so it cannot be dismissed")
	case r.knowsMember(name):
		return nil
	case r.unnamedMissing == 0:
		return pgerr.ConsoleError("no such member: " + name)
	}
	x.ops.System().Root.Send(x.ops.Fleet(), &cluster.Dismiss{Member: name})
	return nil
}

// firstUnaskedMember returns the name of a live member that has no entry in answers, or "" if there is none.
func (r *roster) firstUnaskedMember(answers []cluster.Answer) string {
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

// checkRosterUnchanged returns an error if a member went missing or joined while the other members carried out a command.
func (x *Command) checkRosterUnchanged(answers []cluster.Answer, without []string) error {
	r, err := x.fetchRoster()
	if err := firstError(err, r.checkNoneMissing(without)); err != nil {
		return err
	}
	if name := r.firstUnaskedMember(answers); name != "" {
		return pgerr.ConsoleError("member " + name + " joined in the meantime and has not run the command")
	}
	return nil
}

// firstError returns the first of its arguments that is not nil.
func firstError(all ...error) error {
	for _, err := range all {
		if err != nil {
			return err
		}
	}
	return nil
}
