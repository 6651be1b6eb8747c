package operations

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

func TestCheckComparesPoolsWithMaxConnections(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	const second = "[databases.second]\nshard = 'main'\ndbname = 'postgres'\n"
	for name, c := range map[string]struct{ settings, want string }{
		"a small pool":           {"[fencepost]\ndefault_pool_size = 5", ""},
		"a large pool":           {"", "Fencepost may open 50000 pooled"},
		"with a reserve":         {"[fencepost]\nreserve_pool_size = 3", "open 50003 pooled"},
		"two databases":          {second, "open 100000 pooled"},
		"two users":              {"[users.second]\npassword = 'x'\npool_size = 9", "open 50009 pooled"},
		"max_db_connections":     {second + "[fencepost]\nmax_db_connections = 5", ""},
		"max_user_connections":   {second + "[fencepost]\nmax_user_connections = 5", ""},
		"max_server_connections": {second + "[fencepost]\nmax_server_connections = 5", ""},
		"a fleet": {"[fencepost]\ndefault_pool_size = 5\n[fleet]\nsecret_key = 'c2l4dGVlbiBieXRlcyBvaw=='\nname = 'f'\npeer_id = 1\nbind = '127.0.0.1:7946'\njoin = ['127.0.0.1:7947']\nfleet_size = 1000",
			"each of 1000 members may open 5 pooled"},
	} {
		all := product.Settings{
			"fencepost": {"admin_users": []string{"ops"}, "default_pool_size": 50000, "max_client_conn": 1000000},
			"shards":    {"main": product.Section{"hosts": []string{l.Node.Addr()}}},
			"databases": {l.DB: product.Section{"shard": "main"}},
			"users":     {AppUser: product.Section{"password": AppPassword}, "ops": product.Section{"password": "ops"}},
		}
		Must(t, all.Add(c.settings))
		f, err := product.Lay(product.Config{Dir: t.TempDir(), Settings: all})
		Must(t, err)
		out, err := exec.Command(try.Get(Program()), "check", "--connect", "-c", f.File).CombinedOutput()
		what := fmt.Sprintf("%s: %s", name, out)
		Must(t, err, what)
		Same(t, what+"warns", strings.Contains(string(out), "warning: max_connections is"), c.want != "")
		Same(t, what+"finds no problems", strings.Contains(string(out), "no problems"), c.want == "")
		Mentions(t, name, string(out), c.want)
	}
}

func TestCheckProposesTheFleetsLimit(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	var room int
	Must(t, l.Node.QueryRow(t.Context(), "SELECT current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int", &room))
	fitting := room - 4*11
	proposal := fmt.Sprintf("has room for fleet_max_server_connections = %d with up to 4 members", fitting)
	for limit, warning := range map[int]string{
		0:            "set fleet_max_server_connections",
		fitting:      "",
		fitting + 11: "",
		fitting + 12: fmt.Sprintf("the fleet may open %d pooled connections and 33 others. Lower fleet_max_server_connections", fitting+12),
	} {
		f, err := product.Lay(product.Config{Dir: t.TempDir(), Settings: product.Settings{
			"fencepost": {"default_pool_size": 50000, "max_client_conn": 1000000},
			"fleet":     {"name": "f", "secret_key": product.FleetKey, "bind": "127.0.0.1:7946", "join": []string{"127.0.0.1:7947"}, "fleet_size": 3, "fleet_max_server_connections": limit},
			"shards":    {"main": product.Section{"hosts": []string{l.Node.Addr()}}},
			"databases": {l.DB: product.Section{"shard": "main"}},
			"users":     {AppUser: product.Section{"password": AppPassword}},
		}})
		Must(t, err)
		out, err := exec.Command(try.Get(Program()), "check", "--connect", "-c", f.File).CombinedOutput()
		what := fmt.Sprintf("a limit of %d: %s", limit, out)
		Must(t, err, what)
		Same(t, what+"proposes", strings.Contains(string(out), proposal), limit != fitting)
		Same(t, what+"warns", strings.Contains(string(out), "warning: max_connections is"), warning != "")
		Mentions(t, what, string(out), warning)
	}
}

func TestCheckAddsUpThePoolsOfOneServerUnderTwoNames(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"default_pool_size = 50000\nmax_client_conn = 1000000\n"+
		"[databases]\nby_name = host=localhost port=$PGPORT dbname=$DB\n")
	b.File("users", fmt.Sprintf("%q %q\n", AppUser, AppPassword))
	out, err := exec.Command(b.Program, "check", "--connect", b.Dir+"/pgbouncer.ini").CombinedOutput()
	Must(t, err, string(out))
	Mentions(t, "the warning", string(out), "may open 150000 pooled")
	Same(t, "warnings", strings.Count(string(out), "warning: max_connections is"), 1)
}
