package source

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

// The names and labels are those of Patroni's dcs/kubernetes.py.
func TestCitusOnKubernetes(t *testing.T) {
	t.Parallel()
	for store, lockSuffix := range map[string]string{"configmaps": "-leader", "endpoints": ""} {
		s := newAPIServer(t, store, "pods")
		addGroup := func(group int) {
			name := fmt.Sprint("main-", group)
			s.labels = map[string]string{"cluster-name": "main", "citus-group": fmt.Sprint(group)}
			s.put(store, name+"-config", "", "initialize", fmt.Sprint(70+group))
			s.put(store, name+lockSuffix, "", "leader", name+"-a", "renewTime", "1", "ttl", "3600")
			s.put("pods", name+"-a", "", "status", fmt.Sprintf(`{"conn_url":"postgres://127.0.0.1:%d/x"}`, 10+group))
		}
		ask := func(options string) string {
			return said(Ask(t.Context(), s.source("patroni+kubernetes://db/main"+options, "{token: first}")))
		}
		const coordinator = "names 127.0.0.1:10 as the primary; timeline 1 [{{127.0.0.1:10 [127.0.0.1:10]} }]"
		const worker = "names 127.0.0.1:11 as the primary; timeline 1 [{{127.0.0.1:11 [127.0.0.1:11]} }]"

		addGroup(1)
		if got := ask(""); strings.Contains(got, "as the primary") {
			t.Errorf("a worker was taken for the coordinator: %s", got)
		}
		addGroup(0)
		expect(t, "no group", coordinator, ask(""))
		expect(t, "the group as a label", worker, ask("?labels=citus-group=1"))
		expect(t, "group 0", coordinator, ask("?group=0"))
		expect(t, "group 1", worker, ask("?group=1"))
		if got := ask("?group=2"); strings.Contains(got, "as the primary") {
			t.Errorf("a group that does not exist: %s", got)
		}
		s.put(store, "main-1-failover", "", "leader", "main-1-a")
		s.put(store, "main-0-failover", "", "leader", "main-0-a")
		expect(t, "a switchover", "switchover from 127.0.0.1:10", ask(""))

		// A cluster that was converted to Citus may have kept its old objects.
		s.labels = map[string]string{"cluster-name": "main"}
		s.put(store, "main-config", "", "initialize", "70")
		expect(t, "a converted cluster", "switchover from 127.0.0.1:10", ask("?group=0"))
	}
}

// In etcd and Consul the keys of a group lie in a folder below the scope. Both stores share the code that reads them.
func TestCitusInAStore(t *testing.T) {
	t.Parallel()
	keys := map[string]string{}
	for _, group := range []string{"0", "1", "10"} {
		keys["service/main/"+group+"/initialize"] = "7" + group
		keys["service/main/"+group+"/leader"] = "a"
		keys["service/main/"+group+"/members/a"] = `{"conn_url":"postgres://127.0.0.1:1` + group + `/x"}`
	}
	consul := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var pairs []object
		for key, value := range keys {
			if strings.HasPrefix("/v1/kv/"+key, r.URL.Path) {
				pairs = append(pairs, object{"Key": key, "Value": []byte(value)})
			}
		}
		w.Header().Set("X-Consul-Index", "1")
		try.To(json.NewEncoder(w).Encode(pairs))
	}))
	defer consul.Close()
	for _, c := range []struct{ path, want string }{
		{"main", "names 127.0.0.1:10 as the primary; timeline 1 [{{127.0.0.1:10 [127.0.0.1:10]} }]"},
		{"service/main/1", "names 127.0.0.1:11 "},
		{"main?group=1", "names 127.0.0.1:11 "},
		{"service/main?group=10", "names 127.0.0.1:110 "},
		{"main?group=2", "no initialized Patroni cluster"},
	} {
		source := parsed(t, "patroni+consul://"+consul.Listener.Addr().String()+"/"+c.path)
		expect(t, c.path, c.want, said(Ask(t.Context(), source)))
	}
}
