package source

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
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

// patroniState is that state, whichever way it came.
type patroniState struct {
	leader          string // a member's name; "": the lock is free
	members         []patroniMember
	paused, standby bool
	failsafe        bool
	from, to        string    // of a switchover
	at              time.Time // … zero: at once
}

type patroniMember struct {
	Name, Role, Host string
	Port             int
	Tags             map[string]any
}

func (m patroniMember) addr() string {
	return net.JoinHostPort(m.Host, strconv.Itoa(cmp.Or(m.Port, 5432)))
}

// A scheduled switchover holds writes from shortly before its time. Patroni discards one that it has missed.
const (
	holdBefore = time.Second
	holdAfter  = 15 * time.Second
)

// leaving reports whether a switchover from the leader begins. clock is the manager's.
func (s *patroniState) leaving(clock time.Time) bool {
	switch {
	case s.from != s.leader && (s.from != "" || s.to == ""), s.to == s.leader:
		return false
	case s.at.IsZero():
		return true
	}
	return !s.paused && clock.After(s.at.Add(-holdBefore)) && clock.Before(s.at.Add(holdAfter))
}

func (p patroni) answer(s *patroniState, clock time.Time) (a Answer) {
	tags := append(strings.Split(p.Options.Get("no_reads"), ","), "noloadbalance")
	for _, m := range s.members {
		mark := ""
		for _, tag := range tags {
			if truthy(m.Tags[tag]) {
				mark = tag
			}
		}
		a.Members = append(a.Members, member(m.addr(), mark))
	}
	switch i := slices.IndexFunc(s.members, func(m patroniMember) bool { return m.Name == s.leader }); {
	case s.standby:
		a.Why = "it is a standby cluster"
	case s.leader == "" && s.paused:
		a.Why = "it is paused and has no leader"
	case s.leader == "" && s.failsafe && len(s.members) == 0:
		a.Why = "all keys have expired, and failsafe_mode keeps the primary"
	case s.leader == "":
		a.Stance = election.Vacant
	case i < 0:
		a.Why = "its leader is not among its members"
	case s.leaving(clock):
		a.Stance, a.Leader = election.Leaving, a.Members[i].Server
	default:
		a.Stance, a.Leader = election.Names, a.Members[i].Server
	}
	return a
}

func truthy(v any) bool {
	return slices.Contains([]string{"true", "on", "yes", "1"}, strings.ToLower(fmt.Sprint(v)))
}

// history is Patroni's list of ended timelines: timeline, position, reason, time, next leader.
type history [][]any

// timeline is the present one; 0 if the history makes no sense.
func (h history) timeline() uint32 {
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
	if p.Store == config.Etcd {
		prefix = "/" + prefix
	}
	return s.follow(ctx, prefix, func(s snapshot) error {
		a, err := p.fromKeys(s)
		if err != nil {
			return fmt.Errorf("%s: %w", prefix, err)
		}
		_, err = report(a)
		return err
	})
}

func (p patroni) fromKeys(s snapshot) (a Answer, err error) {
	id, err := strconv.ParseUint(string(s.keys["initialize"]), 10, 64)
	if err != nil { // a wrong scope must not look like a cluster without a leader
		return a, errors.New("no initialized Patroni cluster is there")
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
	var past history
	read("config", &settings)
	read("failover", &failover)
	read("history", &past)
	state := patroniState{leader: string(s.keys["leader"]), paused: truthy(settings.Pause), failsafe: truthy(settings.Failsafe),
		standby: settings.Standby["host"] != nil || settings.Standby["port"] != nil || settings.Standby["restore_command"] != nil,
		from:    failover.Leader, to: failover.Member, at: failover.At}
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
	a.Generation, a.SystemID, a.Timeline, a.Asked = s.revision, id, past.timeline(), s.asked
	return a, err
}

const (
	restEvery     = 150 * time.Millisecond
	identifyEvery = 2 * time.Second
)

func (p patroni) watchREST(ctx context.Context, _ int, report Report) error {
	return pollAll(ctx, p.Endpoints, cmp.Or(p.Interval, restEvery), p.askREST, report)
}

// askREST takes the timeline of /history as the generation: the REST API shows no revision.
func (p patroni) askREST(ctx context.Context, endpoint string, each func(Answer) error) error {
	w, err := newWeb(p.Source, endpoint)
	if err != nil {
		return err
	}
	defer w.close()
	var checked election.Notice
	for {
		asked := time.Now()
		state, clock, err := readCluster(ctx, w)
		if err != nil {
			return err
		}
		a := p.answer(state, clock)
		a.Generation, a.SystemID, a.Asked = checked.Generation, checked.SystemID, asked
		if !alike(a.Notice, checked) || asked.Sub(checked.Asked) > identifyEvery { // news may come from another node behind the address
			var past history
			if a.SystemID, err = p.identify(ctx, w); err == nil {
				_, err = w.call(ctx, http.MethodGet, "/history", nil, &past)
			}
			if err != nil {
				return err
			}
			a.Generation = uint64(past.timeline())
			checked = a.Notice
		}
		if err := each(a); err != nil {
			return err
		}
	}
}

// identify reads a member's cluster from /patroni. Its role there is useless: a deposed leader still calls itself primary.
func (p patroni) identify(ctx context.Context, w *web) (uint64, error) {
	var node struct {
		ID      uint64 `json:"database_system_identifier,string"`
		Patroni struct{ Scope string }
	}
	switch _, err := w.call(ctx, http.MethodGet, "/patroni", nil, &node); {
	case err != nil:
		return 0, err
	case p.Path != "" && node.Patroni.Scope != p.Path:
		return 0, fmt.Errorf("%s belongs to the scope %q", w.base, node.Patroni.Scope)
	case node.ID == 0:
		return 0, fmt.Errorf("%s has no system identifier", w.base)
	}
	return node.ID, nil
}

func readCluster(ctx context.Context, w *web) (_ *patroniState, clock time.Time, err error) {
	var c struct {
		Members   []patroniMember
		Pause     bool
		Scheduled struct {
			At       time.Time
			From, To string
		} `json:"scheduled_switchover"`
	}
	header, err := w.call(ctx, http.MethodGet, "/cluster", nil, &c)
	if err != nil {
		return nil, clock, err
	}
	if len(c.Members) == 0 {
		return nil, clock, fmt.Errorf("%s lists no members", w.base)
	}
	s := &patroniState{members: c.Members, paused: c.Pause, from: c.Scheduled.From, to: c.Scheduled.To, at: c.Scheduled.At}
	for _, m := range c.Members {
		switch {
		case m.Name == "", m.Role == "", m.Role == "leader" && s.leader != "":
			return nil, clock, fmt.Errorf("%s lists members that make no sense", w.base)
		case m.Role == "leader":
			s.leader = m.Name
		case m.Role == "standby_leader":
			s.standby = true
		}
	}
	return s, clockOf(header), nil
}

// PlanSwitchover checks that a Patroni's REST API manages the cluster with this identifier, and has the candidate ("": any member).
// The result asks for the switchover, once, and blocks until Patroni answers or its context ends.
func PlanSwitchover(ctx context.Context, c config.Source, systemID uint64, candidate string) (ask func(context.Context) error, err error) {
	for _, endpoint := range c.Endpoints {
		var failed error
		if ask, failed = (patroni{c}).plan(ctx, endpoint, systemID, candidate); failed == nil {
			return ask, nil
		}
		err = errors.Join(err, failed)
	}
	return nil, err
}

func (p patroni) plan(ctx context.Context, endpoint string, systemID uint64, candidate string) (func(context.Context) error, error) {
	w, err := newWeb(p.Source, endpoint)
	if err != nil {
		return nil, err
	}
	defer w.close()
	id, err := p.identify(ctx, w)
	if err != nil {
		return nil, err
	}
	state, _, err := readCluster(ctx, w)
	switch {
	case err != nil:
		return nil, err
	case id != systemID:
		return nil, fmt.Errorf("%s manages another cluster, with system identifier %d", w.base, id)
	case state.leader == "":
		return nil, fmt.Errorf("%s has no leader", w.base)
	case candidate != "" && !slices.ContainsFunc(state.members, func(m patroniMember) bool { return m.Name == candidate && m.Name != state.leader }):
		return nil, fmt.Errorf("%s has no standby %q", w.base, candidate)
	}
	order := object{"leader": state.leader}
	if candidate != "" {
		order["candidate"] = candidate
	}
	if w.limit = time.Hour; p.User != "" {
		w.header.Set("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(p.User+":"+p.Secret.Reveal())))
	}
	return func(ctx context.Context) error {
		defer w.close()
		_, err := w.call(ctx, http.MethodPost, "/switchover", order, nil)
		return err
	}, nil
}
