package supervisor

import (
	"testing"

	"fencepost/actors/shard"
	"fencepost/internal/auth"
	"fencepost/internal/auth/tokens"
	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

// A token is renewed while the settings have its host, and one for all hosts while they have its shard.
func TestTokensFollowTheHosts(t *testing.T) {
	t.Parallel()
	s := &Fencepost{shards: map[string]*shard.Shard{}}
	load := func(name, hosts string) config.Secret {
		cfg := try.Get(config.Parse("f.toml", []byte("[shards."+name+"]\nhosts = "+hosts+"\n[databases.app]\nshard = '"+name+"'\n[users.app]\npassword = 'x'\npassword_command = ['echo', '{host}']")))
		s.replaceShards(cfg, s.shardHandles(cfg))
		_, password, _, _ := cfg.MonitorLogin(cfg.Shards[name])
		return password
	}
	wanted := s.keys.source("main", "app", load("main", "['a', 'b:1']")).(*tokens.Source).Wanted
	a, b := auth.Server{Host: "a", Port: "5432"}, auth.Server{Host: "b", Port: "1"}
	if !wanted(a) || !wanted(b) {
		t.Error("a listed host is not wanted")
	}
	if load("main", "['a', 'b:2']"); !wanted(a) || wanted(b) || !wanted(auth.Server{}) {
		t.Error("after b:1 has gone:", wanted(a), wanted(b), wanted(auth.Server{}))
	}
	if load("other", "['a']"); wanted(a) || wanted(auth.Server{}) {
		t.Error("a shard that has gone is wanted")
	}
}
