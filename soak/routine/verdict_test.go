package routine

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/routine/pools"
)

var errBroken = errors.New("broken")

// sample is the record of a stage in which all went well.
type sample struct {
	*record
	configured, defaults *client
	write                ledger.Key
}

func newSample(p promise) sample {
	s := sample{record: newRecord(Options{Limit: 90})}
	s.configured = s.addClient("pool", route{name: "list"}, true)
	s.defaults = s.addClient("pool", route{name: "list"}, false)
	s.begin("step", p)
	s.countConnections(90)
	s.addRequest(s.configured, nil)
	s.write = s.book.Begin(0, s.configured.number, 1)
	s.book.Set(s.write, ledger.Present)
	s.found[s.write] = ledger.Rows{Count: 1, Of: 1}
	release, _ := s.takeLock()
	release()
	s.takeLock()
	s.receive(2, 3, 4, 5, 6)
	return s
}

func (s sample) receive(numbers ...int64) {
	s.subscriptions.Add(subscription{client: s.configured, firstDue: 3, lastDue: 5, received: numbers})
}

func (s sample) clientOf(kind pools.Kind) *client { return s.addClient(kind.Name, route{}, true) }

// timedSample is a sample in a synctest bubble, where a sleep takes no real time.
type timedSample struct{ sample }

// scene is a course of events in simulated time. It must cause the one problem that contains says, or none if that is empty.
type scene struct {
	name string
	says string
	play func(*timedSample)
}

func checkScenes(t *testing.T, p promise, scenes []scene) {
	for _, c := range scenes {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &timedSample{newSample(p)}
				s.addDirectWrite()
				c.play(s)
				got := s.problems()
				right := len(got) == 0
				if c.says != "" {
					right = len(got) == 1 && strings.Contains(got[0], c.says)
				}
				if !right {
					t.Errorf("the problems are %q, want %q", got, c.says)
				}
			})
		})
	}
}

func TestVerdictCatchesEachFault(t *testing.T) {
	const maxLogins = 4 * 3 * 21
	always := []promise{sparesAll, sparesAllButListeners, sparesConfigured, sparesNobody}
	ifConfigured := []promise{sparesAll, sparesAllButListeners, sparesConfigured}
	ifAll := []promise{sparesAll, sparesAllButListeners}
	for _, c := range []struct {
		name   string
		fault  func(sample)
		caught []promise
		says   string
	}{
		{"none", func(sample) {}, nil, ""},
		{"failed request", func(s sample) { s.addRequest(s.configured, errBroken) }, ifConfigured, "pool by list had 1 failed"},
		{"failed request with defaults", func(s sample) { s.addRequest(s.defaults, errBroken) }, ifAll, "(defaults) by list had 1 failed"},
		{"failed health route", func(s sample) { s.addRequest(s.clientOf(pools.HealthRoute), errBroken) }, ifConfigured, "health route"},
		{"failed login by name", func(s sample) { s.addRequest(s.clientOf(pools.Unpooled), errBroken) }, ifConfigured, "login per request"},
		{"lost lock", func(s sample) { s.addLostLock(s.configured, time.Now(), errBroken) }, ifConfigured, "lost its lock"},
		{"disconnected worker", func(s sample) { s.addDisconnect(s.configured, errBroken) }, ifAll, "broken"},
		{"disconnected listener", func(s sample) { s.addDisconnect(s.addClient(listenerName, route{}, true), errBroken) }, []promise{sparesAll}, "broken"},
		{"lost cancel", func(s sample) { s.addLostCancel(time.Now(), errBroken) }, always, "broken"},
		{"failed bystander", func(s sample) {
			s.configured.isBystander = true
			s.addRequest(s.configured, errBroken)
		}, always, "broken"},
		{"over the limit", func(s sample) { s.countConnections(91) }, always, "91 connections"},
		{"nothing counted", func(s sample) { s.current().connections = 0 }, always, "no connection was counted"},
		{"lost write", func(s sample) { delete(s.found, s.write) }, always, string(ledger.Lost)},
		{"doubled write", func(s sample) { s.found[s.write] = ledger.Rows{Count: 2, Of: 1} }, always, string(ledger.Doubled)},
		{"denied write", func(s sample) { s.book.Set(s.write, ledger.Absent) }, always, string(ledger.Revived)},
		{"second holder", func(s sample) { s.takeLock() }, always, "two jobs"},
		{"first notification", func(s sample) { s.receive(4, 5) }, always, "notification 3"},
		{"middle notification", func(s sample) { s.receive(3, 5) }, always, "notification 4"},
		{"last notification", func(s sample) { s.receive(3, 4) }, always, "notification 5"},
		{"doubled notification", func(s sample) { s.receive(3, 3, 4, 5) }, always, "notification 4"},
		{"no notification", func(s sample) { s.receive() }, always, "notification 3"},
		{"storm of logins", func(s sample) { s.finish(nil, logins{other: maxLogins + 1}) }, always, "server logins"},
		{"storm of catalog reads", func(s sample) { s.finish(nil, logins{catalog: 10 * maxLogins}) }, always, "logins for catalogs"},
		{"alert", func(s sample) { s.addAlert("FencepostNoPrimary") }, always, "an alert was raised"},
		{"headline", func(s sample) { s.addHeadline("Shard main has no primary") }, always, "was alarming"},
		{"status page", func(s sample) { s.finish([]string{"The fleet has 2 of 3 members"}, logins{}) }, always, "not green"},
		{"step that fails", func(s sample) { s.addTrouble(errBroken) }, always, "broken"},
	} {
		for _, p := range always {
			s := newSample(p)
			c.fault(s)
			got := s.problems()
			right := len(got) == 0
			if slices.Contains(c.caught, p) {
				right = len(got) == 1 && strings.Contains(got[0], c.says)
			}
			if !right {
				t.Errorf("%s under promise %d: the problems are %q", c.name, p, got)
			}
		}
	}
}

func TestPlanOfSteps(t *testing.T) {
	planned := func(o Options, seed uint64) (names []string) {
		for _, s := range plan(o, rand.New(rand.NewPCG(seed, 0))) {
			names = append(names, s.name)
		}
		return names
	}
	first := planned(DefaultOptions(), 1)
	if !slices.Equal(first, planned(DefaultOptions(), 1)) || slices.Equal(first, planned(DefaultOptions(), 2)) {
		t.Error("the order does not follow from the seed")
	}
	slices.Sort(first)
	if !slices.Equal(first, slices.Sorted(slices.Values(stepNames()))) {
		t.Errorf("the default run has the steps %v", first)
	}
	restarts := planned(Options{Steps: []string{"restart"}, Count: 30}, 1)
	if !slices.Equal(restarts, slices.Repeat([]string{"restart"}, 30)) {
		t.Errorf("thirty restarts are %v", restarts)
	}
}
