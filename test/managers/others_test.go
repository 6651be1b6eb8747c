//go:build managers

package managers

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
)

func TestAutoFailover(t *testing.T) {
	r := newRig(t)
	monitor, common := free(), "--hostname 127.0.0.1 --auth trust --no-ssl --run --pgdata "+r.dir
	r.start("monitor", "pg_autoctl create monitor --pgport %s %s/monitor", port(monitor), common)
	states := func(want string) {
		r.until(want, func() bool {
			return r.sql(monitor, "pg_auto_failover", "SELECT coalesce(string_agg(reportedstate::text, ' ' ORDER BY nodeid), 'none') FROM pgautofailover.node WHERE health = 1") == want
		})
	}
	states("none")
	var keeper *program.Process
	for i, want := range []string{"single", "primary secondary"} {
		r.hosts = append(r.hosts, free())
		keeper = r.start(fmt.Sprint("n", i), "pg_autoctl create postgres --listen 127.0.0.1 --pgport %s --monitor postgres://autoctl_node@%s/pg_auto_failover %s/n%d", port(r.hosts[i]), monitor, common, i)
		states(want)
	}
	r.whole()
	r.arm("source", url("pgautofailover://%s", monitor))
	r.arm("none")
	r.play(event{name: "switchover", do: func() { r.sql(monitor, "pg_auto_failover", "SELECT pgautofailover.perform_failover()") }})
	states("secondary primary")
	r.play(event{name: "kill node", do: func() { keeper.Kill(); signal(r.dir+"/n1", syscall.SIGKILL) }})
}

func TestRepmgr(t *testing.T) {
	r := newRig(t)
	r.hosts = []string{free(), free()}
	r.write("ssh", "#!/bin/sh\nwhile [ \"$1\" != 127.0.0.1 ]; do shift; done\nshift\nexec sh -c \"$*\"\n") // both nodes are here
	for i, addr := range r.hosts {
		r.write(fmt.Sprint(i, ".conf"), `node_id=%d
node_name='n%d'
conninfo='host=127.0.0.1 port=%s user=postgres dbname=postgres'
data_directory='%s/n%[2]d'
service_start_command='pg_ctl start -D %[4]s/n%[2]d -l %[4]s/n%[2]d.log -o -p%[3]s'
`, i+1, i, port(addr), r.dir)
	}
	r.run("initdb -N -A trust -U postgres n0")
	r.write("n0/postgresql.auto.conf", "fsync=off\nwal_keep_size=1GB\nshared_preload_libraries=repmgr\nunix_socket_directories='%s'\n", r.dir)
	repmgr := func(i int, order string) { r.run("repmgr -f %s/%d.conf %s", r.dir, i, order) }
	repmgr(0, "node service --action start")
	repmgr(0, "primary register")
	repmgr(1, "standby clone -c -h 127.0.0.1 -U postgres -d postgres -p "+port(r.hosts[0]))
	repmgr(1, "node service --action start")
	repmgr(1, "standby register")
	r.whole()
	a := r.arm("source", url("repmgr://postgres@%s/postgres", strings.Join(r.hosts, ",")))
	r.arm("none")
	r.play(event{name: "switchover", do: func() { repmgr(1, "standby switchover") }})
	r.names(a, r.hosts[r.whole()])
	if said, err := exec.Command(r.program, "check", "--connect", "-c", a.File).CombinedOutput(); err != nil || !strings.Contains(string(said), r.hosts[0]+" as") {
		t.Errorf("check: %v\n%s", err, said)
	}
	r.play(event{name: "kill, promote", do: func() { signal(r.dir+"/n1", syscall.SIGKILL); repmgr(0, "standby promote") }})
	r.names(a, r.hosts[0])
}

func (r *rig) names(a *arm, prefix string) {
	r.until("a source that names "+prefix, func() bool { return strings.HasPrefix(get(a.Console(r.Context(), "SHOW SOURCES"))[0]["named"], prefix) })
}

func TestStolonEtcd(t *testing.T) {
	r := newRig(t)
	stores, _ := r.etcd(1)
	r.stolon("etcdv3", "etcd3", stores[0])
}

func TestStolonConsul(t *testing.T) {
	r := newRig(t)
	r.stolon("consul", "consul+http", r.consul())
}

func (r *rig) stolon(backend, scheme, store string) {
	common := fmt.Sprintf("--cluster-name main --store-backend %s --store-endpoints http://%s", backend, store)
	r.run(`stolonctl %s init -y '{"initMode": "new", "sleepInterval": "1s", "failInterval": "6s", "maxStandbyLag": 1000000000, "pgParameters": {"fsync": "off"}}'`, common)
	sentinel := r.start("sentinel", "stolon-sentinel %s", common)
	var keepers []*program.Process
	for i := range 3 {
		r.hosts = append(r.hosts, free())
		keepers = append(keepers, r.start(fmt.Sprint("n", i), "stolon-keeper %s --uid n%d --data-dir %s/n%[2]d --pg-listen-address 127.0.0.1 --pg-port %[4]s --pg-su-username postgres --pg-su-password secret --pg-repl-username copy --pg-repl-password secret",
			common, i, r.dir, port(r.hosts[i])))
	}
	primary := r.whole()
	a := r.arm("source", url("stolon+%s://%s/main", scheme, store))
	r.arm("none")
	r.play(event{name: "kill keeper", do: func() { keepers[primary].Signal(syscall.SIGKILL) }})
	elected := get(a.Shard(r.Context()))["elected"]
	r.names(a, elected)
	// The handshake: the sentinel names no primary while a registered Fencepost has not confirmed.
	waits := func() int { return strings.Count(string(get(os.ReadFile(sentinel.Log()))), `{"proxies": ["fencepost-`) }
	r.until("a standby", func() bool { return r.sql(elected, "postgres", "SELECT count(*) FROM pg_stat_replication") == "1" })
	before, last := waits(), ""
	r.serves("")
	must(a.Signal(syscall.SIGSTOP))
	for i, host := range r.hosts {
		if host == elected {
			keepers[i].Signal(syscall.SIGKILL)
		} else if i != primary {
			last = host
		}
	}
	r.until("a sentinel that waits", func() bool { return waits() > before+2 })
	must(a.Signal(syscall.SIGCONT))
	r.names(a, last)
}

// moto imitates the API alone: no server is behind its endpoints.
func TestMoto(t *testing.T) {
	r := newRig(t)
	addr := free()
	r.start("moto", "moto_server -H 127.0.0.1 -p %s", port(addr))
	order := func(form string) bool {
		request := get(http.NewRequest("POST", "http://"+addr, strings.NewReader("Version=2014-10-31&Action="+form)))
		request.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}, "Authorization": {"AWS4-HMAC-SHA256 Credential=a/20260101/eu-west-1/rds/aws4_request, Signature=0"}}
		response, err := http.DefaultClient.Do(request)
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	}
	const login, instance, cluster = "&MasterUsername=root&MasterUserPassword=password1", "CreateDBInstance&DBInstanceClass=db.r5.large&DBInstanceIdentifier=", "&Engine=aurora-postgresql&DBClusterIdentifier=orders"
	for _, form := range []string{"CreateDBCluster" + cluster + login, instance + "one" + cluster, instance + "two" + cluster, instance + "single&Engine=postgres" + login} {
		r.until(form, func() bool { return order(form) })
	}
	arm := func(id string) *arm {
		return r.arm(id, product.Section{"url": "rds:" + id + "?region=eu-west-1&endpoint=http://" + addr, "credentials_command": []string{"echo", `{"AccessKeyId": "a", "SecretAccessKey": "b"}`}})
	}
	r.names(arm("single"), "single.")
	a := arm("orders")
	r.names(a, "one.")
	order("FailoverDBCluster&DBClusterIdentifier=orders&TargetDBInstanceIdentifier=two")
	r.names(a, "two.")
}
