package shard

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"fencepost/actors/monitor"
	"fencepost/actors/shard/election"
	"fencepost/internal/role"
)

func TestSignsOfLife(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, c := range map[string]struct {
		cause       monitor.FailureCause
		standby     role.Observation
		seenAgo     time.Duration
		isConnected bool
		want        string
	}{
		"dead":                  {},
		"a certificate":         {cause: monitor.CertificateExpired, want: "a answers"},
		"streaming":             {standby: role.Observation{Receiver: 7}, want: "replication connection"},
		"cascading":             {standby: role.Observation{Receiver: 7, Senders: 1}},
		"an open connection":    {isConnected: true, want: "open connection"},
		"another member":        {seenAgo: time.Second, want: "member m2"},
		"seen before its death": {seenAgo: 6 * time.Second},
	} {
		rows := []election.HostRow{{Host: "a", Heard: now}, {Host: "b", Last: c.standby}}
		watches := map[role.Host]*watched{"a": {kind: monitor.Garbled, cause: c.cause, since: now.Add(-5 * time.Second)}, "b": {kind: monitor.Up}}
		conns := connections{}
		if c.isConnected {
			conns.add("a", Connected{}.Backend)
		}
		got := findSignOfLife(now, rows, watches, conns, peerPrimaryContact{"m2", now.Add(-cmp.Or(c.seenAgo, time.Hour))})
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestStandbyOfAPromotedServerIsNoSignOfLife(t *testing.T) {
	t.Parallel()
	var promoted role.Observation
	promoted.PrimarySenders = 1
	rows := []election.HostRow{{Host: "a"}, {Host: "b", Last: promoted}, {Host: "c", Last: role.Observation{Receiver: 7}}}
	watches := map[role.Host]*watched{"a": {kind: monitor.Garbled}, "b": {kind: monitor.Up}, "c": {kind: monitor.Up}}
	if got := findSignOfLife(time.Now(), rows, watches, connections{}, peerPrimaryContact{}); got != "" {
		t.Errorf("got %q", got)
	}
}
