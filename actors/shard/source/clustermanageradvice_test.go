package source

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

func TestNodesThatHostsLacks(t *testing.T) {
	t.Parallel()
	state := &patroniState{leader: "a", members: []patroniMember{
		{Name: "a", Host: "a"}, {Name: "b", Host: "b"}, {Name: "c", Host: "c"},
		{Name: "d", Host: "d", Tags: map[string]any{"nofailover": true}},
		{Name: "e", Host: "e", Tags: map[string]any{"failover_priority": 0.0}},
	}}
	a := patroni{}.answer(state, time.Now())
	for i := range a.Members {
		a.Members[i].Addrs = []role.Host{role.Host(fmt.Sprint("ip", i))}
	}
	// Each host is written as name=address, and a star gives it the role replica.
	for list, want := range map[string]string{
		"a:5432=x":                        "[b:5432 c:5432]",
		"a:5432=x b:5432=y":               "[c:5432]",
		"a:5432=x b:5432=y c:5432=z":      "[]",
		"a:5432=x b:5432=y *c:5432=z":     "[]",
		"one=ip0 two=ip1":                 "[c:5432]",
		"follows-the-primary=ip0":         "[]",
		"writer=ip0 *reader=ip1":          "[]",
		"forwarded:1=x forwarded:2=y":     "[]",
		"headless=ip0 headless=ip1 c=ip2": "[]",
	} {
		var hosts []election.HostConfig
		for entry := range strings.FieldsSeq(list) {
			entry, isReplica := strings.CutPrefix(entry, "*")
			name, address, _ := strings.Cut(entry, "=")
			host := election.HostConfig{Name: name, Host: role.Host(address)}
			if isReplica {
				host.Role = election.RoleReplica
			}
			hosts = append(hosts, host)
		}
		expect(t, list, want, regexp.MustCompile(`\w:5432`).FindAllString(fmt.Sprint(a.Warnings(hosts)), -1))
	}
}

func TestLongSmartShutdown(t *testing.T) {
	t.Parallel()
	s := newAPIServer(t, "clusters", "pods")
	for spec, want := range map[string]string{
		`{}`:                            "[the Cluster's smartShutdownTimeout is 180.",
		`{"smartShutdownTimeout":6}`:    "[the Cluster's smartShutdownTimeout is 6.",
		`{"smartShutdownTimeout":5}`:    "[]",
		`{"smartShutdownTimeout":0}`:    "[]",
		`{"stopDelay":180}`:             "[]",
		`{"smartShutdownTimeout":1800}`: "[]",
	} {
		s.put("clusters", "main", `"spec":`+spec+",")
		a, err := Ask(t.Context(), s.source("cloudnativepg://db/main", "{token: first}"))
		if err != nil {
			t.Fatal(err)
		}
		expect(t, spec, want, a.Warnings(nil))
	}
}

func TestPatroniChoosesASynchronousStandby(t *testing.T) {
	t.Parallel()
	for _, synchronous := range []string{"sync_standby", "quorum_standby"} {
		state := &patroniState{leader: "a", members: []patroniMember{{Name: "b", Role: synchronous}, {Name: "c", Role: "replica"}}}
		if !state.mayPromote(state.members[0]) || state.mayPromote(state.members[1]) {
			t.Errorf("Patroni is not expected to choose the %s", synchronous)
		}
	}
}
