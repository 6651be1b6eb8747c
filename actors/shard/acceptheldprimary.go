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

// This file has the hints and the ACCEPT command for a hold, in which the election keeps writes from a writable server
// (election.WriteHoldStatus).

// ErrNothingToAccept says that ACCEPT found no writable server that waits to be elected.
var ErrNothingToAccept = errors.New("no writable server is waiting to be elected")

// ErrTwoWritersRefused says that ACCEPT cannot choose, because on_two_writers = refuse elects no server while several are writable.
var ErrTwoWritersRefused = errors.New(`several servers are writable on one timeline, and on_two_writers is "refuse"`)

// HoldTxnCountBaseline helps to show whether anybody writes to the two servers of a hold, in which the election keeps writes from a
// writable server. For that server and the old primary, it keeps the first answer that includes a count of ended transactions, to compare
// later answers with. A field is zero until its server has answered.
type HoldTxnCountBaseline struct {
	Candidate, OldPrimary role.Observation
}

// update stores the baseline answers that are still missing. It drops both once the election no longer keeps writes from a writable server.
func (s *HoldTxnCountBaseline) update(m *election.Machine) {
	keepFirst := func(first *role.Observation, host role.Host) {
		switch {
		case host == "":
			*first = role.Observation{}
		case first.Host != host || first.Ended == 0:
			*first = m.Last(host)
		}
	}
	keepFirst(&s.Candidate, m.WriteHoldStatus().Candidate)
	keepFirst(&s.OldPrimary, m.WriteHoldStatus().OldPrimary)
}

// holdHint returns the operator's hint for a hold, in which the election keeps writes from a writable server. It names that server and the
// old primary, and both ways to end the hold.
func (e explainer) holdHint(held election.WriteHoldStatus) string {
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
			"To switch to %[1]s and give up those commits, %[3]s.", held.Candidate, old, accept, e.missingPrimaryAdvice())
	case held.Objection == role.ContestedAndLacksCommits:
		return fmt.Sprintf("%[1]s was promoted without recent commits, and %[2]s is still writable by direct connections. To keep %[2]s, %[3]s. "+
			"To switch to %[1]s and give up those commits, %[4]s.", held.Candidate, old, forget, accept)
	case held.Objection == role.OldPrimaryStillWritable:
		return fmt.Sprintf("%[1]s was promoted, and %[2]s is still writable by direct connections. "+
			"If the promotion was a mistake, %[3]s to keep %[2]s "+
			"and give up whatever was written to %[1]s. To switch to %[1]s, stop the old primary or %[4]s; its last commits may be missing there.",
			held.Candidate, old, forget, accept)
	case held.Objection == role.PromotionWithdrawn && raisedTheFloor && e.election.BehindFloor():
		return fmt.Sprintf("%[1]s was rejected with FORGET, but another member has reported its timeline. To keep %[2]s, %[3]s. "+
			"To switch to %[1]s and give up what was written since, %[4]s.", held.Candidate, old, forget, accept)
	case held.Objection == role.PromotionWithdrawn:
		return fmt.Sprintf("%[1]s is writable, but an operator rejected its promotion with FORGET, so it may lack commits of %[2]s. %[4]s "+
			"To switch to %[1]s and give up those commits, %[3]s. Do the same if it was rebuilt and promoted since.",
			held.Candidate, old, accept, e.missingPrimaryAdvice())
	}
	return fmt.Sprintf("%[1]s is writable, but it is a copy that lacks commits of %[2]s. %[4]s "+
		"To switch to %[1]s and give up those commits, %[3]s.", held.Candidate, old, accept, e.missingPrimaryAdvice())
}

// twoWritersHint says what to do about several writable servers on one timeline. It names the servers that are known to be diverged copies.
func twoWritersHint(rows []election.HostRow) string {
	hint := "Stop or demote all but one of the writable servers. Save a server's data before you rewind it: each may have commits that the others lack."
	for _, r := range rows {
		if r.Withheld && r.Strength != role.Demoted {
			hint += fmt.Sprintf(" %s is a copy that lacks the primary's commits.", r.Host)
		}
	}
	return hint
}

// handleAccept carries out ACCEPT, and replies once the published view shows the result.
func (a *decider) handleAccept(now time.Time, m *Accept) {
	host, err := a.hostToAccept(m.Host)
	if err == nil {
		a.logTransition(now, zerolog.WarnLevel, "accept", host, "ACCEPT: an operator chose this server as the primary")
		a.elect(now, now, election.Accept{Host: host})
		a.finish(now)
	}
	m.Reply <- Accepted{Host: string(host), Elected: string(a.election.View().Elected), Err: err}
}

// hostToAccept finds the server that an operator means. name is its address or its name in the settings. If name is empty, the result is
// the only server that is waiting to be elected. If several are waiting, a name is required, because a wrong guess loses data.
func (a *decider) hostToAccept(name string) (role.Host, error) {
	if a.election.RefusesTwoWriters() {
		return "", ErrTwoWritersRefused
	}
	var matches []role.Host
	for _, host := range a.election.HostsForAcceptCommand() {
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
