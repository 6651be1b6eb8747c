package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/config"
)

// patroni reads Patroni's state from its store or from the REST API of its members.
type patroni struct{ config.Source }

// patroniState is the state of a Patroni cluster, whether it was read from the store or from the REST API.
type patroniState struct {
	leader                       string // a member's name; "": the lock is free
	members                      []patroniMember
	paused, isStandbyCluster     bool
	failsafe                     bool      // failsafe_mode: the primary may keep running after its lock has expired
	switchoverFrom, switchoverTo string    // the members of a requested switchover
	switchoverAt                 time.Time // when the switchover is scheduled; zero: at once
}

type patroniMember struct {
	Name, Role, Host string
	Port             int
	Tags             map[string]any
	API              string `json:"api_url"`
}

// isNeverPromoted reports whether the member's tags forbid its promotion. As in Patroni, nofailover decides if it is set. Otherwise a
// failover_priority of 0 or less forbids it.
func (m patroniMember) isNeverPromoted() bool {
	if tag := m.Tags["nofailover"]; tag != nil {
		return truthy(tag)
	}
	priority, err := strconv.Atoi(fmt.Sprint(m.Tags["failover_priority"]))
	return err == nil && priority <= 0
}

func (m patroniMember) addr() string {
	return net.JoinHostPort(m.Host, strconv.Itoa(cmp.Or(m.Port, 5432)))
}

// A scheduled switchover holds writes from shortly before its time until holdAfterSwitchover after it. Patroni discards a switchover whose
// time it has missed.
const (
	holdBeforeSwitchover = time.Second
	holdAfterSwitchover  = 15 * time.Second
)

// isSwitchoverStarting reports whether a switchover away from the current leader is beginning. clock is the time by the manager's clock.
func (s *patroniState) isSwitchoverStarting(clock time.Time) bool {
	switch {
	case s.switchoverFrom != s.leader && (s.switchoverFrom != "" || s.switchoverTo == ""), s.switchoverTo == s.leader:
		return false
	case s.switchoverAt.IsZero():
		return true
	}
	return !s.paused && clock.After(s.switchoverAt.Add(-holdBeforeSwitchover)) && clock.Before(s.switchoverAt.Add(holdAfterSwitchover))
}

// isLockReleasedForSwitchover reports whether the leader lock is free because a switchover is under way. The old leader must still be
// listed as a member, which shows that it is in touch with the store.
func (s *patroniState) isLockReleasedForSwitchover(clock time.Time) bool {
	before := *s
	before.leader = s.switchoverFrom
	return slices.ContainsFunc(s.members, func(m patroniMember) bool { return m.Name == s.switchoverFrom }) && before.isSwitchoverStarting(clock)
}

func (p patroni) answer(s *patroniState, clock time.Time) (a Answer) {
	tags := append(strings.Split(p.Options.Get("no_reads"), ","), "noloadbalance")
	for _, m := range s.members {
		noReadsTag := ""
		for _, tag := range tags {
			if truthy(m.Tags[tag]) {
				noReadsTag = tag
			}
		}
		a.Members = append(a.Members, member(m.addr(), noReadsTag))
		if m.isNeverPromoted() {
			a.NeverPromoted = append(a.NeverPromoted, m.addr())
		}
	}
	switch i := slices.IndexFunc(s.members, func(m patroniMember) bool { return m.Name == s.leader }); {
	case s.isStandbyCluster:
		a.Why = "it is a standby cluster"
	case s.leader == "" && s.paused:
		a.Why = "it is paused and has no leader"
	case s.leader == "" && s.failsafe && !s.isLockReleasedForSwitchover(clock):
		a.Why = "no node holds the leader lock, but with failsafe_mode the primary may keep running"
	case s.leader == "":
		a.Stance = election.Vacant
	case i < 0:
		a.Why = "its leader is not among its members"
	case s.isSwitchoverStarting(clock):
		a.Stance = election.Leaving
		a.Leader = a.Members[i].Server
	default:
		a.Stance = election.Names
		a.Leader = a.Members[i].Server
	}
	return a
}

func truthy(v any) bool {
	return slices.Contains([]string{"true", "on", "yes", "1"}, strings.ToLower(fmt.Sprint(v)))
}

// patroniHistory is Patroni's list of ended timelines: timeline, position, reason, time, next leader.
type patroniHistory [][]any

// currentTimeline returns the timeline after the last one that has ended, or 0 if the history is malformed.
func (h patroniHistory) currentTimeline() uint32 {
	if len(h) == 0 {
		return 1
	}
	if last := h[len(h)-1]; len(last) > 0 {
		if ended, ok := last[0].(float64); ok && ended >= 1 && ended < 1<<31 {
			return uint32(ended) + 1
		}
	}
	return 0
}

func (p patroni) watchStore(ctx context.Context, attempt int, report Report) error {
	s, err := openStore(ctx, p.Source, attempt)
	if err != nil {
		return err
	}
	defer s.close()
	prefix := folder(p.Source, "service")
	if group := p.citusGroup(); group != "" {
		prefix += group + "/"
	}
	if p.Store == config.Etcd {
		prefix = "/" + prefix
	}
	return s.follow(ctx, prefix, func(s snapshot) error {
		s.keys = clusterOrCoordinatorKeys(s.keys)
		a, err := p.answerFromKeys(s)
		if err != nil {
			return fmt.Errorf("%s: %w", prefix, err)
		}
		_, err = report(a)
		return err
	})
}

func (p patroni) answerFromKeys(s snapshot) (a Answer, err error) {
	id, err := strconv.ParseUint(string(s.keys["initialize"]), 10, 64)
	if err != nil { // a wrong scope must not look like a cluster without a leader
		return a, errors.New("no initialized Patroni cluster was found")
	}
	read := func(key string, into any) {
		if text := s.keys[key]; len(text) > 0 && json.Unmarshal(text, into) != nil {
			err = fmt.Errorf("the key %s is unreadable", key)
		}
	}
	var settings struct {
		Pause    any
		Failsafe any            `json:"failsafe_mode"`
		Standby  map[string]any `json:"standby_cluster"`
	}
	var failover struct {
		Leader, Member string
		At             time.Time `json:"scheduled_at"`
	}
	var past patroniHistory
	read("config", &settings)
	read("failover", &failover)
	read("history", &past)
	state := patroniState{leader: string(s.keys["leader"]), paused: truthy(settings.Pause), failsafe: truthy(settings.Failsafe) && !s.released,
		isStandbyCluster: settings.Standby["host"] != nil || settings.Standby["port"] != nil || settings.Standby["restore_command"] != nil,
		switchoverFrom:   failover.Leader, switchoverTo: failover.Member, switchoverAt: failover.At}
	for _, key := range slices.Sorted(maps.Keys(s.keys)) {
		name, ok := strings.CutPrefix(key, "members/")
		if !ok {
			continue
		}
		var m struct {
			URL  string `json:"conn_url"`
			Tags map[string]any
		}
		read(key, &m)
		if u, err := url.Parse(m.URL); err == nil {
			port, _ := strconv.Atoi(u.Port())
			state.members = append(state.members, patroniMember{Name: name, Host: u.Hostname(), Port: port, Tags: m.Tags})
		}
	}
	a = p.answer(&state, s.clock)
	a.Generation = s.revision
	a.SystemID = id
	a.Timeline = past.currentTimeline()
	a.Asked = s.asked
	return a, err
}
