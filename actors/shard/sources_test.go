package shard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
)

// A shard without hosts, and the real actor of a source around a scripted adapter.
func TestShardWithASource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := settings()
		s.Sources, s.SourceTTL, s.Refuse = []config.Source{{URL: "manager"}}, 30*time.Second, true
		p, steps, running := newPlace(t, s), make(chan func(source.Report) error), atomic.Int32{}
		p.cfg.Source = func(c source.Config) *actor.Props {
			c.Watcher = func(ctx context.Context, _ int, report source.Report) (err error) {
				running.Add(1)
				defer running.Add(-1)
				for err == nil {
					select {
					case step := <-steps:
						err = step(report)
					case <-ctx.Done():
						err = ctx.Err()
					}
				}
				return err
			}
			return source.Props(c)
		}
		tell := func(stance election.Stance, leader string, id uint64, members ...string) (r source.Receipt) {
			a := source.Answer{Notice: election.Notice{Stance: stance, Leader: election.Server{Name: leader}, SystemID: id}}
			for _, m := range members {
				a.Members = append(a.Members, source.Member{Server: election.Server{Name: m}, NoReads: map[string]string{hostC: "noloadbalance"}[m]})
			}
			steps <- func(report source.Report) (err error) { r, err = report(a); return err }
			p.settle()
			return r
		}
		want := func(what string, so bool) {
			if t.Helper(); !so {
				t.Errorf("not so: %s\n%+v", what, p.row())
			}
		}
		p.open()
		tell(election.Names, hostA, cluster, hostA, hostB, hostC, "/var/run/postgresql:5432")
		p.probed(primary(hostA, 1), standby(hostB), standby(hostC))
		p.wantElected(hostA)
		p.wantStandbys(hostB)
		tell(election.Vacant, "", 1, "10.0.0.9:5432")
		want("neither a socket nor a stranger's member is a host", len(p.row().Hosts) == 3)
		tell(election.Names, hostA, cluster, hostB)
		want("the primary stays a host, a standby does not", len(p.watching(hostA)) == 1 && len(p.watching(hostC)) == 0)

		steps <- func(source.Report) error { panic("injected") }
		steps <- func(source.Report) error { return errors.New("no quorum") }
		p.settle()
		want("a source's death costs nothing", p.row().Sources[0].LastErr == "no quorum" && p.shard.View().Elected == hostA)

		tell(election.Leaving, hostA, cluster)
		v := p.shard.View()
		want("writes wait, and leases stay", v.Elected == "" && !v.Refuse && !v.Outranked && v.State == health.Healthy)
		p.send(&shard.Connected{Host: hostA, Backend: 1})
		want("the receipt counts what is open", tell(election.Vacant, "", cluster).Open == 1)
		p.wantState(health.Failover)
		p.send(crash{})
		p.probed(primary(hostA, 1), standby(hostB))
		v = p.shard.View()
		want("the notice outlives a restart", v.Elected == "" && !v.Refuse && v.Outranked && running.Load() == 1)

		p.send(&shard.Configure{Settings: settings(hostA, hostB)})
		want("a reload removes the source", p.shard.View().Elected == hostA && running.Load() == 0 && p.row().Sources == nil)
		p.close()
		time.Sleep(2 * time.Second) // the runtime's throttle of dead letters
	})
}

// withSources opens a shard whose sources say nothing, so that the test speaks for them. Each has the name of its manager.
func withSources(t *testing.T, managers ...string) *place {
	t.Helper()
	s := settings(hostA, hostB)
	s.SourceTTL = 30 * time.Second
	for _, manager := range managers {
		s.Sources = append(s.Sources, config.Source{URL: manager, Manager: manager})
	}
	p := newPlace(t, s)
	p.cfg.Source = func(source.Config) *actor.Props { return actor.PropsFromFunc(func(actor.Context) {}) }
	p.open()
	p.probed(primary(hostA, 1), standby(hostB))
	return p
}

func TestHowLongAnAnnouncementHoldsWrites(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		managers []string
		holds    time.Duration
	}{
		{[]string{config.Patroni}, 4 * time.Second},
		{[]string{config.Webhook}, 30 * time.Second},
		{[]string{config.Webhook, config.Patroni}, 30 * time.Second},
		{[]string{config.Patroni, config.Webhook}, 30 * time.Second},
	} {
		t.Run(strings.Join(c.managers, " and "), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := withSources(t, c.managers...)
				defer p.close()
				beat := func() { p.probed(primary(hostA, 1), standby(hostB)) }
				for _, manager := range c.managers {
					p.send(&source.Named{Source: manager, Notice: election.Notice{Stance: election.Leaving, Leader: election.Server{Name: hostA}}})
				}
				p.run(c.holds-time.Second, beat)
				p.wantElected("")
				p.run(time.Second, beat)
				p.wantElected(hostA)
			})
		})
	}
}

func TestWarningsOfASourceAreLoggedOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := withSources(t, config.Webhook)
		answer := &source.Named{Source: config.Webhook, Notice: election.Notice{Stance: election.Names, Leader: election.Server{Name: hostA}}, Advice: "some advice"}
		for _, name := range []string{hostA, hostB, hostC} {
			answer.Members = append(answer.Members, source.Member{Server: election.Server{Name: name}})
		}
		for _, step := range []struct {
			lasts time.Duration
			want  int
		}{{5 * time.Second, 0}, {10 * time.Second, 1}, {time.Minute, 1}} {
			p.run(step.lasts, func() {
				p.probed(primary(hostA, 1), standby(hostB))
				p.send(answer)
			})
			logged := fmt.Sprint(p.row().Transitions)
			for _, text := range []string{hostC + ", which is not in hosts", "some advice"} {
				if got := strings.Count(logged, text); got != step.want {
					t.Errorf("after another %v, %q was logged %d times, want %d", step.lasts, text, got, step.want)
				}
			}
		}
		p.close()
	})
}
