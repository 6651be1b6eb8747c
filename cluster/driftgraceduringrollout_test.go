package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/test/kit/actortest"
)

// The times of a pod with the chart's defaults.
const (
	podLingers  = 220 * time.Second
	podStarts   = 20 * time.Second
	podGetsUsed = 20 * time.Second // minReadySeconds, and the readiness probe
)

// rollout is a fleet whose members are replaced by ones with other hosts.
type rollout struct {
	t       *testing.T
	network *memnet
	system  *actor.ActorSystem
	running []*proxy
	started int
}

// inRollout plays with a fleet of old members, which are named by their numbers.
func inRollout(t *testing.T, size int, play func(r *rollout, old []*proxy)) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		r := &rollout{t: t, network: newMemnet(23), system: actortest.NewSystem()}
		defer func() { closeAll(r.running) }()
		for i := range size {
			r.start(fmt.Sprint(i), "old")
		}
		r.staysQuiet(5 * time.Second)
		play(r, slices.Clone(r.running))
	})
}

func (r *rollout) start(name, hosts string) *proxy {
	at := memAddr(r.started)
	r.started++
	cfg := Config{Member: name, Bind: at, Transport: r.network.transport(at), Keys: [][]byte{key(1)}}
	for _, other := range addrs(r.running) {
		cfg.Join = append(cfg.Join, other.String())
	}
	p := start(r.t, r.system, cfg)
	p.send(&SetSettings{Alike: map[string]string{"shards.main.hosts": hosts}})
	r.running = append(r.running, p)
	return p
}

func (r *rollout) end(p *proxy) {
	p.close()
	r.running = slices.DeleteFunc(r.running, func(other *proxy) bool { return other == p })
}

// replace does to one pod what a StatefulSet does.
func (r *rollout) replace(old *proxy) {
	old.send(&SetDraining{true})
	r.staysQuiet(podLingers)
	r.end(old)
	r.staysQuiet(podStarts)
	r.start(old.cfg.Member, "new")
}

func (r *rollout) alarms(p *proxy) bool { return p.counter("fleet_differing_settings", "data") > 0 }

func (r *rollout) staysQuiet(d time.Duration) {
	r.t.Helper()
	for range d / (5 * time.Second) {
		time.Sleep(5 * time.Second)
		if i := slices.IndexFunc(r.running, r.alarms); i >= 0 && !r.t.Failed() {
			r.t.Errorf("member %s counts a difference", r.running[i].cfg.Member)
		}
	}
}

func (r *rollout) wantAlarmAt(p *proxy) {
	r.t.Helper()
	if !r.alarms(p) {
		r.t.Errorf("member %s counts no difference", p.cfg.Member)
	}
}

func TestRolloutOfAStatefulSetRaisesNoAlarm(t *testing.T) {
	inRollout(t, 4, func(r *rollout, old []*proxy) {
		for _, p := range old {
			r.replace(p)
			r.staysQuiet(podGetsUsed)
		}
	})
}

// A Deployment does not wait for a terminating pod.
func TestRolloutOfADeploymentRaisesNoAlarm(t *testing.T) {
	inRollout(t, 8, func(r *rollout, old []*proxy) {
		for _, p := range old {
			r.start("new-"+p.cfg.Member, "new")
			r.staysQuiet(podGetsUsed)
			p.send(&SetDraining{true})
		}
	})
}

// Under systemd, the next member can be stopping before the restarted one has joined.
func TestRollingRestartRaisesNoAlarm(t *testing.T) {
	inRollout(t, 3, func(r *rollout, old []*proxy) {
		for _, p := range old {
			r.replace(p)
		}
	})
}

func TestStuckRolloutRaisesTheAlarmWhileMembersComeAndGo(t *testing.T) {
	inRollout(t, 3, func(r *rollout, old []*proxy) {
		r.replace(old[2])
		r.staysQuiet(podGetsUsed)
		r.replace(old[1])
		time.Sleep(time.Minute)
		for range 4 {
			r.wantAlarmAt(old[0])
			passing := r.start("passing", "new")
			time.Sleep(podGetsUsed)
			passing.send(&SetDraining{true})
			time.Sleep(podGetsUsed)
			r.wantAlarmAt(old[0])
			r.end(passing)
		}
	})
}

func TestEndlessShutdownHidesNoDifference(t *testing.T) {
	inRollout(t, 3, func(r *rollout, old []*proxy) {
		r.start("new", "new")
		old[2].send(&SetDraining{true})
		time.Sleep(12 * time.Minute)
		r.wantAlarmAt(old[0])
	})
}
