package role

import (
	"reflect"
	"testing"
)

func TestParseQuorum(t *testing.T) {
	named := []WALSender{{PID: "7", IsNamed: true, MayConfirm: true}}
	for _, c := range []struct {
		setting, senders string
		want             SyncQuorum
	}{
		{"b", "", SyncQuorum{1, nil}},
		{"a, B", "7,,,b", SyncQuorum{1, named}},
		{"*", "7,,,walreceiver", SyncQuorum{1, named}},
		{"2, 3", "7,,,2", SyncQuorum{1, named}},
		{"2(a,b)", "7,,,B", SyncQuorum{2, named}},
		{`ANY 3 ("x, ""y"" (1)", b, c)`, `7,,,x, "y" (1)`, SyncQuorum{3, named}},
		{"FIRST 1 (b)", "7,,,first", SyncQuorum{1, []WALSender{{PID: "7"}}}},
		{"FIRST 1 (b, c)", "7,sync,0/10,b\n8,potential,0/20,c", SyncQuorum{1, []WALSender{{"7", true, true, 16}, {"8", true, false, 32}}}},
	} {
		if got, err := parseQuorum(c.setting, c.senders); err != nil || !reflect.DeepEqual(*got, c.want) {
			t.Errorf("%q and %q: %+v, %v", c.setting, c.senders, got, err)
		}
	}
	if _, err := parseQuorum("b", "7"); err == nil {
		t.Error("a short line was accepted")
	}
}
