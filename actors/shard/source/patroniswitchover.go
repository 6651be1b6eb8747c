package source

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/role"
)

// Switchover asks Patroni's REST API for a switchover. Call CheckPreconditions first, and then Request.
type Switchover struct {
	Manager   config.Source
	Candidate string // Patroni's name of the member to promote; "": Patroni chooses
	SystemID  uint64 // of the shard
	Hosts     []election.HostConfig
	Standbys  []string // the names of the hosts that answer as standbys, and may be elected

	// CheckPreconditions sets the rest.
	leader    string
	endpoints []string // in the order in which to try them
}

// Errors of Switchover.Request.
var (
	// ErrSwitchoverRefused says that Patroni will not switch over.
	ErrSwitchoverRefused = errors.New("the manager refused the switchover")
	// ErrStillSwitching says that Patroni has stopped waiting for the result, while the request stays in its store.
	ErrStillSwitching = errors.New("the switchover is still under way")
)

// CheckPreconditions checks that Patroni manages the shard's cluster, and that the shard could use the server that is promoted. It changes nothing,
// and blocks for a few requests to each address. The warnings are for the operator.
func (s *Switchover) CheckPreconditions(ctx context.Context) (warnings []string, err error) {
	var state *patroniState
	var first string
	for _, first = range s.Manager.Endpoints {
		var failed error
		state, failed = s.readClusterState(ctx, first)
		if failed == nil {
			break
		}
		err = errors.Join(err, failed)
	}
	if state == nil {
		return nil, err
	}
	s.leader = state.leader
	if warnings, err = s.checkSuccessors(ctx, state); err != nil {
		return nil, err
	}
	leader := s.findLeader(ctx, state)
	if leader == "" {
		s.endpoints = []string{first}
		return append(warnings, "the REST API of the leader "+s.leader+" was not reached, so writes can wait for Patroni's loop_wait longer. "+
			"Add its address to --manager"), nil
	}
	s.endpoints = slices.Compact([]string{leader, first})
	return warnings, nil
}

// readClusterState reads Patroni's state from an endpoint. It fails if the endpoint manages another cluster than the shard's, or has no
// leader.
func (s *Switchover) readClusterState(ctx context.Context, endpoint string) (*patroniState, error) {
	w, err := newWeb(s.Manager, endpoint)
	if err != nil {
		return nil, err
	}
	defer w.close()
	if err := s.checkCluster(ctx, w); err != nil {
		return nil, err
	}
	state, _, err := readCluster(ctx, w)
	if err == nil && state.leader == "" {
		return nil, fmt.Errorf("%s has no leader", w.base)
	}
	return state, err
}

func (s *Switchover) checkCluster(ctx context.Context, w *web) error {
	id, err := patroni{s.Manager}.readSystemID(ctx, w)
	if err == nil && id != s.SystemID {
		return fmt.Errorf("%s manages another cluster, with system identifier %d", w.base, id)
	}
	return err
}

// checkSuccessors fails if the candidate is not one of Patroni's standbys, or if Patroni could promote a server that the shard cannot
// elect. It only warns if the shard's hosts cannot be matched to Patroni's members.
func (s *Switchover) checkSuccessors(ctx context.Context, state *patroniState) (warnings []string, err error) {
	isCandidate := func(m patroniMember) bool { return m.Name == s.Candidate && m.Name != state.leader }
	if s.Candidate != "" && !slices.ContainsFunc(state.members, isCandidate) {
		return nil, fmt.Errorf("the manager has no standby %q", s.Candidate)
	}
	a := patroni{s.Manager}.answer(state, time.Now())
	for i := range a.Members {
		a.Members[i].Addrs = resolveMember(ctx, a.Members[i].Name)
	}
	if !hostsAreManagerNodes(s.Hosts, a.Members) || s.hasUnmatchedStandby(a.Members) {
		return []string{"hosts and Patroni use different addresses, so make sure that hosts will lead to the new primary"}, nil
	}
	for i, m := range state.members {
		switch {
		case a.Members[i].isAmong(electableHosts(s.Hosts)):
		case isCandidate(m):
			return nil, fmt.Errorf("the candidate %s (%s) is not in hosts, or has the role replica there, so writes would stop. "+
				"Correct hosts and run RELOAD, or choose another candidate", m.Name, m.addr())
		case s.Candidate == "" && state.mayPromote(m):
			return nil, fmt.Errorf("the manager may choose %s (%s), which is not in hosts or has the role replica there, so writes would stop. "+
				"Correct hosts and run RELOAD, or name a standby with --candidate", m.Name, m.addr())
		}
	}
	return a.Warnings(s.Hosts), nil
}

// hasUnmatchedStandby reports whether a standby has an address that no Patroni member has, such as a Unix socket. Such a standby could be
// any of the members.
func (s *Switchover) hasUnmatchedStandby(members []Member) bool {
	matched := map[string]bool{}
	for _, h := range s.Hosts {
		if slices.ContainsFunc(members, func(m Member) bool { return m.Is(h.Host, h.Name) }) {
			matched[h.Name] = true
		}
	}
	return slices.ContainsFunc(s.Standbys, func(name string) bool { return !matched[name] })
}

// resolveMember looks up the addresses of a Patroni member's host name. It waits longer than the short lookupLimit, because a lookup that
// finds no address can cause the switchover's candidate to be refused.
func resolveMember(ctx context.Context, name string) []role.Host {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	addresses, _ := monitor.Resolve(ctx, dns.DefaultCache, name) // Without an address, the name can still match a host.
	return addresses
}

// mayPromote reports whether Patroni could promote m in a switchover that names no candidate. If there are synchronous standbys, Patroni
// promotes only one of those.
func (s *patroniState) mayPromote(m patroniMember) bool {
	isSynchronous := func(m patroniMember) bool { return m.Role == "sync_standby" || m.Role == "quorum_standby" }
	if m.Name == s.leader || m.isNeverPromoted() {
		return false
	}
	return isSynchronous(m) || !slices.ContainsFunc(s.members, isSynchronous)
}

// findLeader returns the address of the leader's REST API, or "". Any member accepts a request for a switchover, but only the leader acts
// on it. The leader notices a request that another member has stored only in its next round, up to loop_wait later.
func (s *Switchover) findLeader(ctx context.Context, state *patroniState) string {
	endpoints := slices.Clone(s.Manager.Endpoints)
	for _, m := range state.members {
		if api, err := url.Parse(m.API); err == nil && m.Name == state.leader && dialable(api.Host) {
			endpoints = append(endpoints, api.Host) // The scheme and the CA stay those that the operator has given.
		}
	}
	for _, endpoint := range endpoints {
		if s.isLeader(ctx, endpoint) {
			return endpoint
		}
	}
	return ""
}

func (s *Switchover) isLeader(ctx context.Context, endpoint string) bool {
	w, err := newWeb(s.Manager, endpoint)
	if err != nil {
		return false
	}
	defer w.close()
	_, err = w.call(ctx, http.MethodGet, "/primary", nil, nil) // Not /leader, which the leader of a standby cluster answers too.
	return err == nil && s.checkCluster(ctx, w) == nil
}

// Request asks Patroni for the switchover that CheckPreconditions has accepted, and blocks until Patroni answers or ctx ends. After any
// error but ErrSwitchoverRefused, Patroni may still switch over.
func (s *Switchover) Request(ctx context.Context) (err error) {
	for _, endpoint := range s.endpoints {
		err = s.post(ctx, endpoint)
		// The leader's allowlist or users may differ from those of the member that the operator has named.
		if !refusedWith(err, http.StatusForbidden) && !refusedWith(err, http.StatusUnauthorized) {
			break
		}
	}
	// Patroni's status 503 stands for a failure and for a result that is not known yet. Only the text tells them apart.
	r, isAnswer := errors.AsType[*refusal](err)
	isUnavailable := refusedWith(err, http.StatusServiceUnavailable)
	switch {
	case isUnavailable && bytes.Contains(r.body, []byte("status unknown")):
		return ErrStillSwitching
	case isUnavailable && bytes.HasPrefix(r.body, []byte("Switchover failed")), isAnswer && r.status/100 == 4:
		return fmt.Errorf("%w: %w", ErrSwitchoverRefused, err)
	}
	return err
}

func (s *Switchover) post(ctx context.Context, endpoint string) error {
	w, err := newWeb(s.Manager, endpoint)
	if err != nil {
		return err
	}
	defer w.close()
	w.limit = time.Hour
	if user := s.Manager.User; user != "" {
		w.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+s.Manager.Secret.Reveal())))
	}
	order := object{"leader": s.leader}
	if s.Candidate != "" {
		order["candidate"] = s.Candidate
	}
	_, err = w.call(ctx, http.MethodPost, "/switchover", order, nil)
	return err
}
