package backend

import (
	"io"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/role"
)

func TestWhichHostsMakeAnOldPrimary(t *testing.T) {
	for name, c := range map[string]struct {
		other role.Identity
		want  bool
	}{
		"a promoted standby":           {role.Identity{SystemID: 1, Timeline: 2}, true},
		"a standby of the new primary": {role.Identity{SystemID: 1, Timeline: 2, InRecovery: true, Receiver: 9}, true},
		"a standby that cannot stream": {role.Identity{SystemID: 1, Timeline: 2, InRecovery: true}, false},
		"a copy on the same timeline":  {role.Identity{SystemID: 1, Timeline: 1}, false},
		"another cluster":              {role.Identity{SystemID: 2, Timeline: 2}, false},
		"a hidden cluster":             {role.Identity{Timeline: 2}, false},
	} {
		o := newOldPrimaries([]string{"a", "b"})
		o.record(time.Now(), 0, &Login{identity: &role.Identity{SystemID: 1, Timeline: 1}}, nil)
		o.record(time.Now(), 1, &Login{identity: &c.other}, nil)
		if got := o.successorOf("a") == "b"; got != c.want || o.successorOf("b") != "" {
			t.Errorf("%s: the successors are %v", name, *o.successors.Load())
		}
	}
}

func TestHigherTimelineOutlastsARestart(t *testing.T) {
	o, began := newOldPrimaries([]string{"old", "new"}), time.Now()
	promoted := &Login{identity: &role.Identity{SystemID: 1, Timeline: 2}}
	o.record(began, 0, &Login{identity: &role.Identity{SystemID: 1, Timeline: 1}}, nil)
	for i, step := range []struct {
		after time.Duration
		err   error
		isOld bool
	}{
		{0, nil, true},
		{time.Hour, io.EOF, true},
		{time.Hour + restartAllowance/2, io.EOF, true},
		{2 * time.Hour, &pgconn.PgError{Code: "57P03"}, true},
		{3 * time.Hour, nil, true},
		{4 * time.Hour, &pgconn.PgError{Code: "28P01"}, true},
		{5 * time.Hour, io.EOF, true},
		{5*time.Hour + restartAllowance, io.EOF, false},
		{6 * time.Hour, nil, true},
	} {
		o.record(began.Add(step.after), 1, promoted, step.err)
		if got := o.successorOf("old") != ""; got != step.isOld {
			t.Errorf("step %d: is an old primary: %t", i, got)
		}
	}
}
