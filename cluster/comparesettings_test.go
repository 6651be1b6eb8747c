package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/cluster/configdrift"
)

func TestDifferencesSettleUnlessTheyMove(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(22), 3, nil)
		defer closeAll(proxies)
		set := func(i int, value, databases string) {
			proxies[i].send(&SetSettings{Alike: map[string]string{"shards.main.on_promotion": value, "databases": databases}})
		}
		expect := func(want string, settled float64) {
			t.Helper()
			time.Sleep(configdrift.RolloutGrace * 2 / 3)
			for _, p := range proxies {
				var got string
				for _, d := range p.describe().Differences {
					got += fmt.Sprint(d.Key, d.Values)
				}
				if n := p.counter("fleet_differing_settings", "data"); got != want || n != settled {
					t.Errorf("%s: %s, %v settled", p.cfg.Member, got, n)
				}
			}
		}
		set(0, "hold", "a")
		set(1, "follow", "a")
		set(2, "follow", "a")
		expect("shards.main.on_promotion[{follow [m1 m2]} {hold [m0]}]", 0)
		set(1, "hold", "a")
		expect("shards.main.on_promotion[{hold [m0 m1]} {follow [m2]}]", 0)
		expect("shards.main.on_promotion[{hold [m0 m1]} {follow [m2]}]", 1)
		set(2, "hold", "a\nb")
		expect("databases.b[{missing [m0 m1]} {present [m2]}]", 0)
		proxies[2].send(&SetDraining{true})
		expect("", 0)
	})
}

// The previous release also sends settings that may differ on purpose.
func TestSettingsThatAreNotComparedAreDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(24), 3, nil)
		defer closeAll(proxies)
		proxies[0].send(&SetSettings{Alike: map[string]string{"fencepost.pool_mode": "session"}})
		for _, p := range proxies[1:] {
			own := p.cfg.Member
			p.send(&SetSettings{Alike: map[string]string{"fencepost.pool_mode": "transaction", "fencepost.max_client_conn": own, "shards.main.later": own}})
		}
		time.Sleep(configdrift.RolloutGrace)
		if got := proxies[0].describe().Differences; len(got) != 1 || got[0].Key != "fencepost.pool_mode" {
			t.Errorf("%+v", got)
		}
	})
}

func TestSettingsOfManyPages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		proxies := memFleet(t, newMemnet(23), 2, nil)
		defer closeAll(proxies)
		for i, p := range proxies {
			alike := map[string]string{"users": strings.Repeat("x", maxMessage)}
			for n := range 3 * maxTexts {
				alike[fmt.Sprintf("databases.d%d.dbname", n)] = strings.Repeat("x", n%2*n/100)
			}
			alike["databases.d0.dbname"] = fmt.Sprint(i)
			p.send(&SetSettings{Alike: alike})
		}
		time.Sleep(configdrift.RolloutGrace)
		if got := fmt.Sprint(proxies[0].row("m1").Differs); got != `[databases.d0.dbname: "0" here, "1" there]` {
			t.Error(got)
		}
	})
}

func TestUnsetSettingIsNamedSo(t *testing.T) {
	f := &fleet{cfg: &Config{}, durable: &durable{alike: map[string]string{"databases.a.user": ""}}}
	m := &member{alike: map[string]string{"databases.a.user": "app"}}
	f.recordDifferingSettings(m)
	if got := fmt.Sprint(m.differs); got != `[databases.a.user: not set here, "app" there]` {
		t.Error(got)
	}
}
