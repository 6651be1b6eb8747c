package fleets

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// The last release ran a fleet on loopback without a key. This follows the changelog's steps for such a fleet.
func TestUpgradeOfAFleetWithoutAKey(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	program, server := try.Get(Program()), Server(t, "18")
	binds := []string{FreeAddr(t), FreeAddr(t)}
	settingsOf := func(i int, binary, key string) Settings {
		return Settings{Host: server.Addr(), DBName: "postgres", Program: binary, Sections: fmt.Sprintf(
			"[fleet]\n%sname = 'local'\nmember = 'm%d'\nbind = %q\njoin = [%q]\nfleet_join_wait = '100ms'\n", key, i, binds[i], binds[1-i])}
	}
	members := []*Pooler{StartPooler(t, settingsOf(0, released, "")), StartPooler(t, settingsOf(1, released, ""))}
	labOf := func(p *Pooler) *Lab { return &Lab{T: t, Node: server, DB: "postgres", Pooler: p} }
	awaitWholeFleet := func() {
		for _, m := range members {
			Await(t, "both members are alive", func() bool {
				return try.Get(m.Metrics(t.Context())).Sum("fencepost_fleet_members", `state="alive"`) == 2
			})
		}
	}
	awaitWholeFleet()
	client := MustLogin(t, labOf(members[0]).Transaction())

	for _, args := range [][]string{{"check"}, {"serve", "-R"}} {
		out, err := exec.CommandContext(t.Context(), program, append(args, members[0].File)...).CombinedOutput()
		Same(t, fmt.Sprint(args, " fails"), err != nil, true)
		Mentions(t, fmt.Sprint(args), string(out), "fleet.secret_key: must be set", "openssl rand -base64 32")
	}
	client.Asks(t, "SELECT 1", "1")

	key := fmt.Sprintf("secret_key = %q\n", product.FleetKey)
	for _, m := range members {
		m.Edit(t, func(text string) string { return strings.Replace(text, "[fleet]\n", "[fleet]\n"+key, 1) })
	}
	for _, m := range members {
		labOf(m).Command("RELOAD")
		client.Asks(t, "SELECT 1", "1")
	}
	awaitWholeFleet()

	Must(t, members[1].Stop())
	members[1] = StartPooler(t, settingsOf(1, program, key))
	awaitWholeFleet()
	client.Asks(t, "SELECT 1", "1")

	members[1].Tolerate("secret_key")
	members[1].Edit(t, func(text string) string { return strings.Replace(text, key, "", 1) })
	_, err := members[1].Console(t.Context(), "RELOAD")
	Mentions(t, "a reload without the key", fmt.Sprint(err), "RELOAD failed")
	Await(t, "the log names the key", func() bool { return strings.Contains(members[1].Log(), "secret_key: must be set") })
}
