package pgerr_test

import (
	"strings"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/introspect"
	"fencepost/cluster/readiness"
	"fencepost/internal/config"
	"fencepost/internal/logfaults"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
	"fencepost/internal/standstill"
)

// quietProcess has nothing to report but the errors that it has sent.
type quietProcess struct {
	admin.ProcessControl
	log senterrors.Log
}

func (p *quietProcess) RejectedConfigFiles() []config.ReloadFailure { return nil }
func (p *quietProcess) SentErrors() senterrors.Recent               { return p.log.Recent() }
func (*quietProcess) Config() *config.Config                        { return &config.Config{} }
func (*quietProcess) ListenAddresses() []string                     { return nil }
func (*quietProcess) Shards() []ask.ShardRef                        { return nil }
func (*quietProcess) Lanes() []*actor.PID                           { return nil }
func (*quietProcess) Sessions() []*actor.PID                        { return nil }
func (*quietProcess) Fleet() *actor.PID                             { return nil }
func (*quietProcess) System() *actor.ActorSystem                    { return nil }
func (*quietProcess) Delays() []standstill.SchedulingDelay          { return nil }
func (*quietProcess) Draining() bool                                { return false }
func (*quietProcess) Readiness() readiness.RedirectDecision         { return readiness.RedirectDecision{} }

// A stream of any of our errors becomes the headline, before and after the login, and also with PgBouncer's codes.
// TestTableIsComplete keeps a new error from being left out here, and the rule "noted errors" in test/arch from being sent unnoted.
func TestEveryErrorChangesTheHeadline(t *testing.T) {
	recipients := []senterrors.Recipient{{}, {User: "alice", Database: "shop", Shard: "main", ServerUser: "app"}}
	for name, e := range pgerr.ErrorsOfTable() {
		for _, sent := range []*pgerr.Error{e, e.LikePgBouncer()} {
			for _, to := range recipients {
				p := &quietProcess{}
				for range 10 {
					p.log.Add(to, sent)
				}
				findings := diagnosis.Diagnose(introspect.TakeSnapshot(t.Context(), p)).Findings
				if name == "Canceled" { // The client has asked for it.
					if len(findings) > 0 {
						t.Errorf("a cancel is reported: %s", findings[0].Headline)
					}
					continue
				}
				if len(findings) != 1 {
					t.Errorf("%s: %d findings", name, len(findings))
					continue
				}
				f := findings[0]
				beforeValues, _, _ := strings.Cut(e.Message, `"`)
				namesCause := strings.Contains(f.Headline, "get an error: "+beforeValues) && strings.Contains(f.Headline, to.User)
				if !namesCause || !strings.Contains(f.Facts[0], sent.Code) || len(f.Steps) == 0 {
					t.Errorf("%s: %+v", name, f)
				}
			}
		}
	}
}

func (*quietProcess) Pauses() []introspect.ActivePause { return nil }

func (*quietProcess) FleetLoginTester() *introspect.FleetLoginTester { return nil }

func (*quietProcess) RecentLoggedFaults() []logfaults.Fault { return nil }

func (*quietProcess) DrainBegan() (time.Time, time.Duration) { return time.Time{}, 0 }
