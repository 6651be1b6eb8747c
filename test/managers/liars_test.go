//go:build managers

package managers

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
)

// A scripted Patroni over HTTPS tells the truth, then misbehaves for good, in front of servers that are well.
func TestLiars(t *testing.T) {
	const ttl = 3 * time.Second
	c := pgcluster.New(t, pgcluster.Options{Standbys: 1})
	leader := func(port int, more string) string {
		return fmt.Sprintf(`{"members": [{"name": "x", "role": "leader", "host": "127.0.0.1", "port": %d}]%s}`, port, more)
	}
	truth, standby := leader(c.Nodes[0].Port, ""), leader(c.Nodes[1].Port, "")
	const obeyed = 6 // the first lies cannot be told from the truth
	for i, lie := range strings.Fields("standby vacancy switchover flapping death unknown foreign older half endless redirect") {
		t.Run(lie, func(t *testing.T) {
			r := newRig(t)
			var liesFrom atomic.Pointer[time.Time]
			liesFrom.Store(new(time.Now().Add(time.Hour))) // Fencepost must first have heard the truth, however slowly it starts.
			r.hosts = []string{c.Nodes[0].Addr(), c.Nodes[1].Addr()}
			r.whole()
			manager := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				pages := map[string]string{"/cluster": standby, "/history": "[[1]]", "/config": "{}"}
				id := "SELECT system_identifier FROM pg_control_system()"
				switch since := time.Since(*liesFrom.Load()); {
				case since < 0, lie == "flapping" && since/time.Second%2 == 1:
					pages["/cluster"] = truth
				case lie == "vacancy":
					pages["/cluster"] = strings.Replace(truth, "leader", "replica", 1)
				case lie == "switchover":
					pages["/cluster"] = leader(c.Nodes[0].Port, `, "scheduled_switchover": {"from": "x", "at": "`+time.Now().Format(time.RFC3339)+`"}`)
				case lie == "death" && since > time.Second:
					panic(http.ErrAbortHandler)
				case lie == "unknown" && since > ttl: // The servers cannot disprove this lie, so it stops writes for as long as it lasts.
					pages["/cluster"] = truth
				case lie == "unknown":
					pages["/cluster"] = leader(1, "")
				case lie == "foreign":
					id = "SELECT 1"
				case lie == "older":
					pages["/history"] = "[]"
				case lie == "half":
					pages["/cluster"] = standby[:30]
				case lie == "endless":
					<-request.Context().Done()
				case lie == "redirect":
					http.Redirect(w, request, "/cluster", http.StatusFound)
				}
				if request.URL.Path == "/patroni" {
					pages["/patroni"] = `{"database_system_identifier": "` + r.sql(r.hosts[0], "postgres", id) + `"}`
				}
				fmt.Fprint(w, pages[request.URL.Path])
			}))
			t.Cleanup(manager.Close)
			ca := r.write("ca", "%s", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: manager.Certificate().Raw}))
			r.more = fmt.Sprintf("[shards.main]\nhosts = [%q, %q]\nsource_ttl = '%v'\nfailover_policy = 'refuse'", r.hosts[0], r.hosts[1], ttl)
			a := r.arm("source", product.Section{"url": "patroni+" + manager.URL, "ca_file": ca})
			r.names(a, r.hosts[0])
			from := time.Now().Add(time.Second)
			liesFrom.Store(&from)
			if poll.At(from, nil); i < obeyed {
				poll.At(from.Add(ttl+time.Second), nil)
			}
			recovered := time.Now()
			t.Logf("errors allowed: %v", a.writers.Codes())
			poll.At(from.Add(4*ttl), nil)
			r.serves("")
			if codes := a.writers.CodesSince(recovered); len(codes) > 0 {
				t.Errorf("errors: %v", codes)
			}
		})
	}
}

// A member without a source doubts on another member's notice, and goes on serving.
func TestGossip(t *testing.T) {
	r, seed := newRig(t), free()
	r.hosts = []string{pgcluster.New(t, pgcluster.Options{}).Primary().Addr()}
	r.whole()
	const settings = "[shards.main]\nhosts = [%q]\n[fleet]\nname = 'f'\nmember = 'm%d'\npeer_id = %[2]d\nbind = %q\njoin = [%q]\nsecret_key = '%s='"
	key := strings.Repeat("abcd", 10) + "abc"
	r.more = fmt.Sprintf(settings, r.hosts[0], 1, seed, seed, key)
	told := r.arm("source", product.Section{"url": "webhook", "secret": key})
	r.more = fmt.Sprintf(settings, r.hosts[0], 2, free(), seed, key)
	other := r.arm("none")
	r.serves("")
	request := get(http.NewRequest("POST", "http://"+told.HTTP+"/sources/main", strings.NewReader(`{"primary": "", "generation": 7}`)))
	request.Header.Set("Authorization", "Bearer "+key)
	get(http.DefaultClient.Do(request)).Body.Close()
	r.until("doubt and evidence", func() bool {
		return strings.Contains(other.Log(), "a cluster manager of member m1") && strings.Contains(fmt.Sprint(other.Console(t.Context(), "SHOW EVIDENCE")), "deposed in generation 7")
	})
	r.arms = r.arms[1:]
	r.serves("")
}

// A scripted RDS API still names the former writer, a standby by now, when Fencepost starts. Writes must not wait for source_ttl.
func TestStaleRDS(t *testing.T) {
	r, c := newRig(t), pgcluster.New(t, pgcluster.Options{Standbys: 1})
	r.hosts = []string{c.Nodes[0].Addr(), c.Nodes[1].Addr()}
	r.whole()
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if request.FormValue("Action") == "DescribeDBClusters" {
			fmt.Fprint(w, `<R><DescribeDBClustersResult><DBClusters><DBCluster><Status>available</Status><DBClusterMembers><DBClusterMember><DBInstanceIdentifier>n1</DBInstanceIdentifier>
<IsClusterWriter>true</IsClusterWriter></DBClusterMember></DBClusterMembers></DBCluster></DBClusters></DescribeDBClustersResult></R>`)
			return
		}
		fmt.Fprint(w, "<R><DescribeDBInstancesResult><DBInstances>")
		for i, n := range c.Nodes {
			fmt.Fprintf(w, "<DBInstance><DBInstanceIdentifier>n%d</DBInstanceIdentifier><Endpoint><Address>%s</Address><Port>%d</Port></Endpoint></DBInstance>", i, n.Host, n.Port)
		}
		fmt.Fprint(w, "</DBInstances></DescribeDBInstancesResult></R>")
	}))
	t.Cleanup(api.Close)
	r.more = "[shards.main]\nsource_ttl = '1h'"
	a := r.arm("source", product.Section{"url": "rds:orders?region=r&endpoint=" + api.URL, "credentials_command": []string{"echo", `{"AccessKeyId": "a", "SecretAccessKey": "b"}`}})
	r.names(a, r.hosts[1])
	r.serves("")
}
