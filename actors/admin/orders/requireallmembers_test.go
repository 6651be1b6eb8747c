package orders

import (
	"strings"
	"testing"

	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// What must hold at every member is refused while one is not heard that is not named, and a name that makes no sense is refused, too.
func TestWhoIsMissing(t *testing.T) {
	const alive, left, dead = cluster.Alive, cluster.Left, cluster.Dead
	type run struct {
		name  string
		state cluster.State
	}
	whole := []run{{"a", alive}, {"b", alive}, {"c", alive}}
	torn := []run{{"a", alive}, {"b", alive}, {"c", dead}}
	for _, c := range []struct {
		what    string
		size    int
		runs    []run
		without string
		want    string // the beginning of the error; "" for none
	}{
		{"whole", 3, whole, "", ""},
		{"whole, fleet_size unknown", 1, whole, "", ""},
		{"alone", 1, whole[:1], "", ""},
		{"one is dead", 3, torn, "", "2 of 3 members are reachable; unreachable: c"},
		{"one is dead, fleet_size unknown", 1, torn, "", "2 of 3 members are reachable; unreachable: c"},
		{"the dead one is named", 3, torn, "c", ""},
		{"the dead one is named, fleet_size unknown", 1, torn, "c", ""},
		{"another one is named", 3, torn, "d", "2 of 3 members are reachable; unreachable: c"},
		{"another one is named, fleet_size unknown", 1, torn, "d", "no such member: d"},
		{"one that is alive is named", 3, torn, "b", "member b is alive, so it cannot be left out"},
		{"two are missing, one is named", 4, torn, "c", "2 of 4 members are reachable; this member does not know the others by name"},
		{"two are missing and named", 4, torn, "c d", ""},
		{"one was never heard", 3, whole[:2], "", "2 of 3 members are reachable; this member does not know the others by name"},
		{"one was never heard and is named", 3, whole[:2], "c", ""},
		{"nobody is missing", 3, whole, "d", "no such member: d"},
		{"one has left", 3, []run{{"a", alive}, {"b", alive}, {"c", left}}, "", ""},
		{"one has left, fleet_size unknown", 1, []run{{"a", alive}, {"b", alive}, {"c", left}}, "", ""},
		{"one has left and is named", 3, []run{{"a", alive}, {"b", alive}, {"c", left}}, "c", ""},
		{"one has another in its place", 3, append([]run{{"z", dead}}, whole...), "", "3 of 4 members are reachable; unreachable: z"},
		{"a namesake is missing", 1, append([]run{{"c", dead}}, whole...), "", "3 of 4 members are reachable; unreachable: c"},
		{"a namesake is missing and named", 1, append([]run{{"c", dead}}, whole...), "c", ""},
		{"two runs of one are no two members", 3, []run{{"a", alive}, {"b", alive}, {"b", alive}}, "", "3 of 4 members are reachable"},
		{"one left once and is dead now", 1, []run{{"a", alive}, {"b", left}, {"b", dead}}, "", "1 of 2 members are reachable; unreachable: b"},
	} {
		t.Run(c.what, func(t *testing.T) {
			d := &cluster.Description{Size: c.size}
			names := map[string]bool{}
			for _, r := range c.runs {
				names[r.name] = true
				d.Members = append(d.Members, cluster.MemberRow{Member: r.name, State: r.state})
			}
			d.Unknown = max(0, c.size-len(names))
			r := newRoster(d)
			without := strings.Fields(c.without)
			got := ""
			if err := firstError(r.checkWithoutNames(without), r.checkNoneMissing(without)); err != nil {
				got = err.(*pgerr.Error).Message
			}
			if got == "" != (c.want == "") || !strings.HasPrefix(got, c.want) {
				t.Errorf("%q, not %q", got, c.want)
			}
		})
	}
}

func TestMissingNamesakeIsExplained(t *testing.T) {
	r := newRoster(&cluster.Description{Members: []cluster.MemberRow{
		{Member: "c", Address: "10.0.0.4:7946", State: cluster.Alive},
		{Member: "c", Address: "10.0.0.3:7946", State: cluster.Dead},
	}})
	const want = "The unreachable c is another process of that name, at 10.0.0.3:7946."
	if got := r.checkNoneMissing(nil).(*pgerr.Error).Detail; !strings.Contains(got, want) {
		t.Errorf("the detail is %q", got)
	}
}

func TestWithoutDoesNotExcuseATooOldMember(t *testing.T) {
	r := newRoster(&cluster.Description{Size: 2, Members: []cluster.MemberRow{
		{Member: "a"},
		{Member: "b", State: cluster.Dead, Version: "0.6.0", IsTooOld: true},
	}})
	if err := r.checkNoneMissing([]string{"b"}); err == nil || !strings.Contains(err.Error(), "b runs version 0.6.0, which is too old") {
		t.Error(err)
	}
}
