package config

import (
	"fmt"
	"testing"
)

func TestAdviceOnPromotion(t *testing.T) {
	const (
		shard    = "[users.app]\npassword = 'p'\n[databases.app]\nshard = 'main'\n[shards.main]\n"
		database = "[users.app]\npassword = 'p'\n[databases.app]\n"
		advised  = "[shards.main.on_promotion]"
		silent   = "[]"
	)
	for _, c := range []struct{ text, want string }{
		{shard + `hosts = ["a", "b"]`, advised},
		{shard + `sources = ["patroni+http://a:8008"]`, advised},
		{shard + `hosts = [{ addr = "a", role = "primary" }, { addr = "b", role = "primary" }]`, advised},
		{database + `hosts = ["a", "b"]`, "[databases.app.hosts]"},
		{shard + "hosts = ['a', 'b']\non_promotion = 'follow'", silent},
		{shard + "hosts = ['a', 'b']\non_promotion = 'hold'", silent},
		{shard + `hosts = ["a"]`, silent},
		{shard + `hosts = ["a", { addr = "b", role = "replica" }]`, silent},
		{shard + `hosts = [{ addr = "a", role = "primary" }, "b", "c"]`, silent},
		{shard + `hosts = [{ addr = "a", role = "any" }, { addr = "b", role = "any" }]`, silent},
	} {
		cfg := load(t, c.text)
		var keys []string
		for _, advice := range cfg.Advice() {
			keys = append(keys, advice.Key)
		}
		if got := fmt.Sprint(keys); got != c.want || len(cfg.Warnings()) > 0 {
			t.Errorf("%s\nadvice on %s, want %s; warnings %v", c.text, got, c.want, cfg.Warnings())
		}
	}
}
