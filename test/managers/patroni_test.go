//go:build managers

package managers

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/relay"
)

// node is a member of a Patroni cluster. Its server, its API and its store are reached through relays.
type node struct {
	name, data, api string
	agent           *program.Process
	relays          []*relay.Relay // the server's first
}

func (r *rig) launch(n *node) {
	n.agent = r.start(n.name, "%s %s.yml", cmp.Or(os.Getenv("PATRONI"), "patroni"), n.name)
}

func (r *rig) patroni(scope, store string, addrs ...string) (nodes []*node, rest string) {
	for i := range 3 {
		n, server := &node{name: fmt.Sprint("n", i), data: fmt.Sprint(r.dir, "/n", i), api: free()}, free()
		var outer []string
		for _, inner := range append([]string{server, n.api}, addrs...) {
			way := relay.At(free(), inner)
			r.Cleanup(way.Close)
			n.relays, outer = append(n.relays, way), append(outer, way.Addr())
		}
		r.write(n.name+".yml", `{scope: `+scope+`, name: %s, restapi: {listen: "%s", connect_address: "%s"}, %s, tags: {noloadbalance: %t},
  bootstrap: {dcs: {ttl: 20, loop_wait: 1, retry_timeout: 9, maximum_lag_on_failover: 1000000000, postgresql: {use_pg_rewind: true}}, initdb: [no-sync]},
  postgresql: {listen: "%s", connect_address: "%s", data_dir: %s, pgpass: %[8]s.pass, basebackup: [no-sync, {checkpoint: fast}], parameters: {fsync: "off", unix_socket_directories: %s},
    pg_hba: [local all all trust, host all all all trust, host replication all all trust], authentication: {superuser: {username: postgres}, replication: {username: copy, password: secret}}}}`,
			n.name, n.api, outer[1], fmt.Sprintf(store, strings.Join(outer[2:], ",")), i == 2, server, outer[0], n.data, r.dir)
		r.launch(n)
		nodes, r.hosts, rest = append(nodes, n), append(r.hosts, outer[0]), rest+","+outer[1]
	}
	r.whole()
	return nodes, "patroni+http://" + rest[1:] + "/" + scope
}

// deletions watches the leader key, and returns its first deletion after a time.
func (r *rig) deletions(etcd string) func(time.Time) time.Time {
	order := `{"create_request": {"key": "` + base64.StdEncoding.EncodeToString([]byte("/service/main/leader")) + `"}}`
	body, times := get(http.Post("http://"+etcd+"/v3/watch", "", strings.NewReader(order))).Body, make(chan time.Time, 100)
	go func() { // ends with etcd
		for lines := bufio.NewScanner(body); lines.Scan(); {
			if strings.Contains(lines.Text(), "DELETE") {
				times <- time.Now()
			}
		}
	}()
	return r.firstAfter(times)
}

// firstAfter looks through the times at which the lock has left its holder.
func (r *rig) firstAfter(times chan time.Time) func(time.Time) time.Time {
	return func(after time.Time) time.Time {
		for len(times) > 0 {
			if at := <-times; at.After(after) {
				return at
			}
		}
		r.Fatal("the lock has not left its holder")
		return after
	}
}

// refusesUnlisted asks a Fencepost whose hosts lacks a node for a switchover to that node.
func (r *rig) refusesUnlisted(n *node, manager string) {
	partial := *r
	partial.hosts = slices.DeleteFunc(slices.Clone(r.hosts), func(host string) bool { return host == n.relays[0].Addr() })
	f := get(product.Start(r.Context(), partial.configure("partial", nil)))
	defer f.End()
	r.until("a primary", func() bool { return slices.Contains(partial.hosts, get(f.Shard(r.Context()))["elected"]) })
	said, err := exec.Command(r.program, "switchover", "main", "-d", "postgres://admin:secret@"+f.Addr, "--manager", manager, "--candidate", n.name).CombinedOutput()
	r.Logf("%s", said)
	if err == nil || !strings.Contains(string(said), "is not in hosts") {
		r.Error("the candidate was not refused")
	}
}

// FENCEPOST_EVENTS chooses events by a regular expression.
func TestPatroniEtcd(t *testing.T) {
	r := newRig(t)
	stores, etcds := r.etcd(3)
	nodes, rest := r.patroni("main", `etcd3: {hosts: "%s", use_proxies: true}`, stores...)
	r.arm("etcd", url("patroni+etcd3://%s/main", strings.Join(stores, ",")))
	byREST := r.arm("rest", url("%s", rest))
	r.arm("none")
	noticed := r.deletions(stores[0])
	var p, next *node
	wait := func(d time.Duration) { poll.For(r.Context(), d) }
	switchover := func(more string) {
		t.Log(call("POST", "http://"+p.api+"/switchover", fmt.Sprintf(`{"leader": %q, "candidate": %q%s}`, p.name, next.name, more)))
	}
	command := func(manager string) {
		r.run("%s switchover main -d postgres://admin:secret@%s --manager %s --candidate %s", r.program, byREST.Addr, manager, next.name)
		t.Logf("\n%s", get(os.ReadFile(r.dir+"/command.log")))
	}
	slowCheckpoint := func() {
		pid := get(strconv.Atoi(r.sql(p.relays[0].Addr(), "postgres", "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")))
		must(syscall.Kill(pid, syscall.SIGSTOP))
		time.AfterFunc(20*time.Second, func() { syscall.Kill(pid, syscall.SIGCONT) })
	}
	cut := func(ways ...*relay.Relay) {
		for _, way := range ways {
			must(way.Cut())
			defer way.Heal()
		}
		wait(28 * time.Second)
	}
	both := func(s syscall.Signal) func() { return func() { p.agent.Signal(s); signal(p.data, s) } }
	relaunch := func() { r.launch(p) }
	// A thawed Patroni 3.0 can act on its outdated cache and take the lock back from the new primary, so it is replaced.
	thaw := func() {
		p.agent.Signal(syscall.SIGKILL)
		signal(p.data, syscall.SIGCONT)
		relaunch()
	}
	failsafe := func(on bool) { call("PATCH", "http://"+p.api+"/config", fmt.Sprintf(`{"failsafe_mode": %t}`, on)) }
	for _, e := range []event{
		{name: "switchover", clean: "etcd", do: func() { switchover("") }},
		{name: "scheduled", clean: "etcd rest", do: func() { switchover(`, "scheduled_at": "` + time.Now().Add(5*time.Second).Format(time.RFC3339) + `"`) }},
		{name: "slow checkpoint", longestGap: 12 * time.Second, do: func() { slowCheckpoint(); switchover("") }},
		{name: "command", clean: "etcd rest", do: func() { command(rest) }},
		{name: "command, slow checkpoint", clean: "etcd rest", longestGap: 12 * time.Second, do: func() {
			r.sql(p.relays[0].Addr(), "postgres", "GRANT pg_checkpoint TO app")
			slowCheckpoint()
			command("patroni+http://" + next.api)
		}},
		{name: "unlisted candidate", stays: true, clean: "etcd rest none", do: func() { r.refusesUnlisted(next, rest) }},
		{name: "kill server", stays: true, do: func() { signal(p.data, syscall.SIGKILL); wait(2 * time.Second) }},
		{name: "kill node", do: both(syscall.SIGKILL), heal: relaunch},
		{name: "kill Patroni", do: func() { p.agent.Signal(syscall.SIGKILL) }, heal: relaunch},
		{name: "frozen Patroni", heal: thaw, do: func() { // its server stays writable, and no manager tells the arm without a source
			p.agent.Signal(syscall.SIGSTOP)
			r.resumesOnceFollowed(p.relays[0].Addr())
		}},
		{name: "freeze", do: both(syscall.SIGSTOP), heal: thaw}, // the backends live
		{name: "partition", do: func() { cut(p.relays...) }},
		{name: "standbys unseen", heal: relaunch, do: func() {
			p.agent.Signal(syscall.SIGKILL)
			var ways []*relay.Relay
			for _, n := range nodes {
				if n != p {
					ways = append(ways, n.relays[0])
				}
			}
			cut(ways...)
		}},
		{name: "failsafe", stays: true, clean: "etcd rest", heal: func() { failsafe(false) }, do: func() {
			failsafe(true)
			r.until("all members known to all", func() bool {
				return !slices.ContainsFunc(nodes, func(n *node) bool {
					return strings.Count(call("GET", "http://"+n.api+"/failsafe", ""), "http") != len(nodes)
				})
			})
			began := time.Now()
			cut(p.relays[2:]...) // the primary alone loses the store
			noticed(began)       // and its lock
		}},
		{name: "kill etcd's leader", stays: true, clean: "etcd rest", do: func() {
			for i, addr := range stores {
				if strings.Contains(call("GET", "http://"+addr+"/metrics", ""), "etcd_server_is_leader 1") {
					etcds[i].Kill()
					break
				}
			}
			wait(6 * time.Second)
		}},
	} {
		if regexp.MustCompile(os.Getenv("FENCEPOST_EVENTS")).MatchString(e.name) {
			i := r.whole()
			wait(2 * time.Second) // Patroni's next round finds it so, too
			p, next, e.noticed = nodes[i], nodes[(i+1)%3], noticed
			r.play(e)
		}
	}
}

func TestPatroniConsul(t *testing.T) {
	r := newRig(t)
	store := r.consul()
	nodes, _ := r.patroni("main", `consul: {host: "%s"}`, store)
	r.arm("consul", url("patroni+consul://%s/main", store))
	r.arm("none")
	p := nodes[r.whole()]
	r.play(event{name: "switchover", clean: "consul", do: func() { call("POST", "http://"+p.api+"/switchover", `{"leader": "`+p.name+`"}`) }})
}

// etcd with a password, and the keys of a Patroni that is not there.
func TestEtcdLogin(t *testing.T) {
	r := newRig(t)
	stores, _ := r.etcd(1)
	base, encode := "http://"+stores[0]+"/v3/", func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	call("POST", base+"kv/put", fmt.Sprintf(`{"key": %q, "value": %q}`, encode("/service/main/initialize"), encode("7")))
	call("POST", base+"auth/user/add", `{"name": "root", "password": "right"}`)
	call("POST", base+"auth/user/grant", `{"user": "root", "role": "root"}`)
	call("POST", base+"auth/enable", `{}`)
	for secret, want := range map[string]string{"right": "there is no primary", "wrong": "authentication failed"} {
		a := r.arm(secret, product.Section{"url": "patroni+etcd3://root@" + stores[0] + "/main", "secret": secret})
		r.until(want, func() bool { return strings.Contains(a.Log(), want) })
	}
}
