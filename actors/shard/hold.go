package shard

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

// This file is what an operator sees and can do while the election keeps writes from a writable server (election.Held).

// ErrNothingToAccept says that ACCEPT found no writable server that waits to be elected.
var ErrNothingToAccept = errors.New("no writable server is waiting to be elected")

// ErrTwoWritersRefused says that ACCEPT cannot choose, because on_two_writers = refuse elects nobody while several servers are writable.
var ErrTwoWritersRefused = errors.New(`several servers are writable on one timeline, and on_two_writers is "refuse"`)

// HoldStart has each server's first answer during a hold that counts its ended transactions. A later answer then shows whether
// anybody writes to that server. An answer is zero until there is one.
type HoldStart struct {
	Candidate, OldPrimary role.Observation
}

// note keeps the answers that are still missing, and drops them when the hold is over.
func (s *HoldStart) note(m *election.Machine) {
	keepFirst := func(first *role.Observation, host role.Host) {
		switch {
		case host == "":
			*first = role.Observation{}
		case first.Host != host || first.Ended == 0:
			*first = m.Last(host)
		}
	}
	keepFirst(&s.Candidate, m.Held().Candidate)
	keepFirst(&s.OldPrimary, m.Held().OldPrimary)
}

// holdHint names the servers of a hold, and both ways out of it.
func (e explainer) holdHint(held election.Held) string {
	old := "the old primary"
	if held.OldPrimary != "" && held.OldPrimary != held.Candidate {
		old += " " + string(held.OldPrimary)
	}
	forget := fmt.Sprintf("run FORGET %s on the admin console", e.shard)
	accept := fmt.Sprintf("run ACCEPT %s on the admin console", e.shard)
	raisedTheFloor := e.election.Last(held.Candidate).Timeline == e.election.View().Floor.Timeline
	switch {
	case held.OldPrimaryAway:
		return fmt.Sprintf("%[1]s was promoted without recent commits of %[2]s, which does not answer as a primary now. %[4]s "+
			"To switch to %[1]s and give up those commits, %[3]s.", held.Candidate, old, accept, e.wayBack())
	case held.Objection == role.ContestedAndStale:
		return fmt.Sprintf("%[1]s was promoted without recent commits, and %[2]s is still writable by direct connections. To keep %[2]s, %[3]s. "+
			"To switch to %[1]s and give up those commits, %[4]s.", held.Candidate, old, forget, accept)
	case held.Objection == role.Contested:
		return fmt.Sprintf("%[1]s was promoted, and %[2]s is still writable by direct connections. "+
			"If the promotion was a mistake, %[3]s to keep %[2]s "+
			"and give up whatever was written to %[1]s. To switch to %[1]s, stop the old primary or %[4]s; its last commits may be missing there.",
			held.Candidate, old, forget, accept)
	case held.Objection == role.Withdrawn && raisedTheFloor && e.election.BehindFloor():
		return fmt.Sprintf("%[1]s was rejected with FORGET, but another member has reported its timeline. To keep %[2]s, %[3]s. "+
			"To switch to %[1]s and give up what was written since, %[4]s.", held.Candidate, old, forget, accept)
	case held.Objection == role.Withdrawn:
		return fmt.Sprintf("%[1]s is writable, but an operator rejected its promotion with FORGET, so it may lack commits of %[2]s. %[4]s "+
			"To switch to %[1]s and give up those commits, %[3]s. Do the same if it was rebuilt and promoted since.",
			held.Candidate, old, accept, e.wayBack())
	}
	return fmt.Sprintf("%[1]s is writable, but it is a copy that lacks commits of %[2]s. %[4]s "+
		"To switch to %[1]s and give up those commits, %[3]s.", held.Candidate, old, accept, e.wayBack())
}

// conflictHint says what to do about several writable servers on one timeline. It names the copies where they are known.
func conflictHint(rows []election.HostRow) string {
	hint := "Stop or demote all but one of the writable servers. Save a server's data before you rewind it: each may have commits that the others lack."
	for _, r := range rows {
		if r.Withheld && r.Strength != role.Demoted {
			hint += fmt.Sprintf(" %s is a copy that lacks the primary's commits.", r.Host)
		}
	}
	return hint
}

// accept obeys ACCEPT, and answers once the view shows what has come of it.
func (a *decider) accept(now time.Time, m *Accept) {
	host, err := a.hostToAccept(m.Host)
	if err == nil {
		a.logTransition(now, zerolog.WarnLevel, "accept", host, "ACCEPT: an operator chose this server as the primary")
		a.elect(now, now, election.Accept{Host: host})
		a.finish(now)
	}
	m.Reply <- Accepted{Host: string(host), Elected: string(a.election.View().Elected), Err: err}
}

// hostToAccept finds the server that an operator means, by its address or its name in the settings. Without either it is the one
// server that is waiting. The name is needed where there are several, since a wrong guess loses data.
func (a *decider) hostToAccept(name string) (role.Host, error) {
	if a.election.RefusesTwoWriters() {
		return "", ErrTwoWritersRefused
	}
	var matches []role.Host
	for _, host := range a.election.Acceptable() {
		named := slices.ContainsFunc(a.list, func(c election.HostConfig) bool { return c.Host == host && c.Name == name })
		if name != "" && name != string(host) && !named {
			continue
		}
		sameServer := len(matches) > 0 && a.election.Last(matches[0]).SameServer(a.election.Last(host))
		if !sameServer {
			matches = append(matches, host)
		}
	}
	switch len(matches) {
	case 0:
		return "", ErrNothingToAccept
	case 1:
		return matches[0], nil
	}
	return "", fmt.Errorf("%s are writable", join(matches))
}
