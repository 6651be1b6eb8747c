package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"fencepost/actors/shard/election"
)

const (
	restPollInterval      = 150 * time.Millisecond
	systemIDCheckInterval = 2 * time.Second
	// failsafeCheckInterval is how often failsafe_mode is read. It is read in advance, so that the report of a missing leader waits for no
	// further request. A lock takes longer than this interval to expire.
	failsafeCheckInterval = 5 * time.Second
)

func (p patroni) watchREST(ctx context.Context, _ int, report Report) error {
	return pollAll(ctx, p.Endpoints, cmp.Or(p.Interval, restPollInterval), p.pollEndpoint, report)
}

// pollEndpoint polls one member's REST API, and passes every answer to a callback, until something fails. The REST API shows no revision,
// so the current timeline from /history serves as the generation.
func (p patroni) pollEndpoint(ctx context.Context, endpoint string, each func(Answer) error) error {
	w, err := newWeb(p.Source, endpoint)
	if err != nil {
		return err
	}
	defer w.close()
	var checked election.Notice
	for failsafe, read := false, (time.Time{}); ; {
		if time.Since(read) > failsafeCheckInterval {
			if failsafe, err = readFailsafe(ctx, w); err != nil {
				return err
			}
			read = time.Now()
		}
		asked := time.Now()
		state, clock, err := readCluster(ctx, w)
		if err != nil {
			return err
		}
		state.failsafe = failsafe
		a := p.answer(state, clock)
		a.Generation = checked.Generation
		a.SystemID = checked.SystemID
		a.Asked = asked
		if !alike(a.Notice, checked) || asked.Sub(checked.Asked) > systemIDCheckInterval { // a change may come from another node behind the address
			var past patroniHistory
			a.SystemID, err = p.readSystemID(ctx, w)
			if err == nil {
				_, err = w.call(ctx, http.MethodGet, "/history", nil, &past)
			}
			if err != nil {
				return err
			}
			a.Generation = uint64(past.currentTimeline())
			checked = a.Notice
		}
		a.Timeline = uint32(a.Generation)
		if err := each(a); err != nil {
			return err
		}
	}
}

// readSystemID reads a member's system identifier from /patroni. The role in that answer is useless, because a deposed leader still calls
// itself primary.
func (p patroni) readSystemID(ctx context.Context, w *web) (uint64, error) {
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

// readFailsafe reads failsafe_mode from /config, since /cluster does not show it. Where a proxy hides /config, the member's /patroni says
// whether the mode is in effect.
func readFailsafe(ctx context.Context, w *web) (bool, error) {
	var node struct {
		Mode   any  `json:"failsafe_mode"`
		Active bool `json:"failsafe_mode_is_active"`
	}
	_, err := w.call(ctx, http.MethodGet, "/config", nil, &node)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		_, err = w.call(ctx, http.MethodGet, "/patroni", nil, &node)
	}
	return truthy(node.Mode) || node.Active, err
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
	s := &patroniState{members: c.Members, paused: c.Pause, switchoverFrom: c.Scheduled.From, switchoverTo: c.Scheduled.To, switchoverAt: c.Scheduled.At}
	for _, m := range c.Members {
		switch {
		case m.Name == "", m.Role == "", m.Role == "leader" && s.leader != "":
			return nil, clock, fmt.Errorf("%s lists invalid members", w.base)
		case m.Role == "leader":
			s.leader = m.Name
		case m.Role == "standby_leader":
			s.isStandbyCluster = true
		}
	}
	return s, clockOf(header), nil
}
