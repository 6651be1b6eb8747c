package config

import (
	"fmt"
	"testing"
)

func TestAdviceOnLag(t *testing.T) {
	const (
		shard    = "[users.app]\npassword = 'p'\n[shards.main]\nhosts = ['a', { addr = 'b', role = 'replica' }]\n"
		database = "[databases.app]\nshard = 'main'\n"
		advised  = "[shards.main.max_lag_time]"
	)
	checkAdvice(t, shard+database+"target = 'standby'", advised)
	checkAdvice(t, shard+database+"target = 'prefer-standby'", advised)
	checkAdvice(t, shard+database+"reads = 'lagging'", advised)
	checkAdvice(t, shard+database+"reads = 'fresh'", "[]")
	checkAdvice(t, shard+database, "[]")
	checkAdvice(t, shard+"max_lag_time = '0s'\n"+database+"target = 'standby'", "[]")
	checkAdvice(t, shard+"max_lag_bytes = 1000000\n"+database+"target = 'standby'", "[]")
}

func TestAdviceOnFleetSize(t *testing.T) {
	const fleet = minimal + "\n[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = 'f'\npeer_id = 1\nbind = '127.0.0.1:7946'\njoin = ['127.0.0.1:7947']\n"
	checkAdvice(t, fleet, "[fleet.fleet_size]")
	checkAdvice(t, fleet+"fleet_size = 2", "[]")
}

// checkAdvice compares the keys on which the settings get advice. They must get no warning.
func checkAdvice(t *testing.T, text, want string) {
	t.Helper()
	cfg := load(t, text)
	var keys []string
	for _, advice := range cfg.Advice() {
		keys = append(keys, advice.Key)
	}
	if got := fmt.Sprint(keys); got != want || len(cfg.Warnings()) > 0 {
		t.Errorf("%s\nadvice on %s, want %s; warnings %v", text, got, want, cfg.Warnings())
	}
}
