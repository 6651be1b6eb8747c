package source

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

// apiServer is a scripted API on loopback. It keeps objects by resource and name. An object without labels matches every selector.
type apiServer struct {
	*testing.T
	*httptest.Server
	dir    string
	labels map[string]string // of the objects that put makes

	mu       sync.Mutex // guards the rest
	objects  map[string]map[string]json.RawMessage
	token    string
	revision int
	changed  chan struct{}
	asked    map[string]bool // the URIs
}

func newAPIServer(t *testing.T, resources ...string) *apiServer {
	s := &apiServer{T: t, dir: t.TempDir(), objects: map[string]map[string]json.RawMessage{}, changed: make(chan struct{}), asked: map[string]bool{}}
	for _, r := range resources {
		s.objects[r] = map[string]json.RawMessage{}
	}
	s.Server = httptest.NewTLSServer(s)
	t.Cleanup(s.Close)
	s.write("ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	s.rotate("first")
	return s
}

func (s *apiServer) write(name, text string) string {
	try.To(os.WriteFile(s.dir+"/new", []byte(text), 0o700))
	try.To(os.Rename(s.dir+"/new", s.dir+"/"+name))
	return s.dir + "/" + name
}

func (s *apiServer) rotate(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.token = token
	s.write("token", token+"\n")
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	objects, allowed := s.objects[path.Base(r.URL.Path)]
	list := object{"metadata": object{"resourceVersion": fmt.Sprint(s.revision)}, "items": selected(objects, r.FormValue("labelSelector"))}
	known, changed := r.Header.Get("Authorization") == "Bearer "+s.token, s.changed
	s.asked[r.URL.Path+" "+r.FormValue("labelSelector")+" "+r.FormValue("fieldSelector")] = true
	s.mu.Unlock()
	switch {
	case !known:
		http.Error(w, `{"kind":"Status","message":"Unauthorized"}`, http.StatusUnauthorized)
	case !allowed:
		http.Error(w, `{"kind":"Status","message":"it is forbidden"}`, http.StatusForbidden)
	case r.FormValue("watch") == "":
		try.To(json.NewEncoder(w).Encode(list))
	default:
		s.stream(w, r, changed)
	}
}

// selected returns the objects that match a selector of the form key=value,key=value.
func selected(objects map[string]json.RawMessage, selector string) (items []json.RawMessage) {
	for _, text := range objects {
		var o struct {
			Metadata struct{ Labels map[string]string }
		}
		try.To(json.Unmarshal(text, &o))
		differs := func(term string) bool {
			key, value, _ := strings.Cut(term, "=")
			return o.Metadata.Labels[key] != value
		}
		if o.Metadata.Labels == nil || !slices.ContainsFunc(strings.Split(selector, ","), differs) {
			items = append(items, text)
		}
	}
	return items
}

func (s *apiServer) stream(w http.ResponseWriter, r *http.Request, changed chan struct{}) {
	for {
		fmt.Fprintln(w, `{"type":"MODIFIED"}`)
		_ = http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
			return
		case <-changed:
		}
		s.mu.Lock()
		changed = s.changed
		s.mu.Unlock()
	}
}

// put replaces an object by one with annotations, given as keys and values, and further fields as JSON.
func (s *apiServer) put(resource, name, fields string, annotations ...string) {
	pairs := map[string]string{}
	for pair := range slices.Chunk(annotations, 2) {
		pairs[pair[0]] = pair[1]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.objects[resource][name] = fmt.Appendf(nil, `{%s"metadata":%s}`, fields, try.Get(json.Marshal(object{"name": name, "labels": s.labels, "annotations": pairs})))
	s.revision++
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *apiServer) source(url, user string) config.Source {
	c := parsed(s.T, url)
	c.Kubeconfig = s.write("config", fmt.Sprintf(`{current-context: here, contexts: [{name: here, context: {cluster: c, user: u, namespace: home}}],
  clusters: [{name: c, cluster: {server: %q, certificate-authority: ca.crt}}], users: [{name: u, user: %s}]}`, s.URL, user))
	return c
}

// hear runs the adapter of a URL as a source does. The result waits for an answer or a failure with a text.
func (s *apiServer) hear(url string) func(want string) {
	ctx, cancel := context.WithCancel(s.Context())
	heard := make(chan string)
	pass := func(text string) {
		select {
		case heard <- text:
		case <-ctx.Done():
		}
	}
	watch := NewWatcher(s.source(url, "{tokenFile: token}"), false)
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			pass(watch(ctx, 0, func(a Answer) (Receipt, error) {
				pass(fmt.Sprint(said(a, nil), " cluster ", a.SystemID))
				return Receipt{}, nil
			}).Error())
		}
	})
	s.Cleanup(func() { cancel(); running.Wait() })
	return func(want string) {
		s.Helper()
		for last, limit := "", time.After(time.Minute); !strings.Contains(last, want); {
			select {
			case last = <-heard:
			case <-limit:
				s.Fatalf("heard %q, want %q", last, want)
			}
		}
	}
}

func (s *apiServer) patroni(store, lock string) {
	s.put(store, "main-config", "", "initialize", "7", "history", `[[1,2,"x"]]`)
	s.put(store, lock, "", "leader", "a", "renewTime", "1", "ttl", "3600")
	s.put("pods", "a", "", "status", `{"conn_url":"postgres://127.0.0.1:1/x"}`)
	s.put("pods", "b", "", "status", `{"conn_url":"postgres://127.0.0.1:2/x","tags":{"noloadbalance":true}}`)
	s.put("pods", "pooler", "")
}

// The interval is so long that every change is heard by a watch, or by a timer of its own.
func TestPatroniOnKubernetes(t *testing.T) {
	t.Parallel()
	for store, lock := range map[string]string{"configmaps": "main-leader", "endpoints": "main"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			s := newAPIServer(t, store, "pods")
			s.patroni(store, lock)
			want := s.hear("patroni+kubernetes:///main?interval=1h&labels=application=spilo")
			want("names 127.0.0.1:1 as the primary; timeline 2 [{{127.0.0.1:1 []} } {{127.0.0.1:2 []} noloadbalance}] cluster 7")
			s.rotate("second")
			s.put(store, "main-failover", "", "leader", "a", "scheduled_at", time.Now().Add(holdBeforeSwitchover+200*time.Millisecond).Format(time.RFC3339Nano))
			want("switchover from 127.0.0.1:1")
			s.put(store, "main-failover", "")
			want("names 127.0.0.1:1")
			s.put(store, lock, "", "leader", "b", "renewTime", "2", "ttl", "1")
			want("names 127.0.0.1:2")
			want("no primary")
			s.put(store, "main-config", "", "initialize", "7", "config", `{"failsafe_mode":true}`)
			want("with failsafe_mode")
			s.put(store, lock, "", "renewTime", "2", "ttl", "1")
			want("no primary")
			s.CloseClientConnections()
			s.put(store, lock, "", "leader", "a", "renewTime", "3", "ttl", "3600")
			want("names 127.0.0.1:1")
			s.mu.Lock()
			defer s.mu.Unlock()
			expect(t, "pods", "/api/v1/namespaces/home/pods cluster-name=main,application=spilo status.phase!=Failed,status.phase!=Succeeded", s.asked)
		})
	}
}

func TestKubernetesMistakes(t *testing.T) {
	t.Parallel()
	s := newAPIServer(t, "configmaps", "endpoints", "pods")
	s.patroni("configmaps", "main-leader")
	s.patroni("endpoints", "main")
	const good, printer = "patroni+kubernetes://db/main?use_endpoints=true", `{exec: {command: sh, env: [{name: T, value: first}], args: [-c, 'echo "{\"status\": {\"token\": \"$T\"}}"']}}`
	for _, c := range [][3]string{
		{good, "{token: first}", "names 127.0.0.1:1"}, {good, printer, "names 127.0.0.1:1"},
		{good, "{token: hush}", "list endpoints in namespace db: status 401: Unauthorized"},
		{good, "{exec: {command: echo, args: [hush]}}", "did not print an ExecCredential"},
		{good, "{auth-provider: {name: oidc}}", "auth-provider, which is not supported"},
		{good, "hush", "is not a kubeconfig"}, {good, "{client-certificate: none}", "client-certificate for Kubernetes"},
		{good + "&context=x", "{}", `no context "x"`},
		{"patroni+kubernetes://db/main", "{token: first}", "both ConfigMaps and Endpoints"},
		{"patroni+kubernetes://db/other", "{token: first}", "no initialized other-config with the labels cluster-name=other"},
		{"cloudnativepg://db/main", "{token: first}", "clusters in namespace db: status 403: it is forbidden"},
	} {
		got := said(Ask(t.Context(), s.source(c[0], c[1])))
		if expect(t, c, c[2], got); strings.Contains(got, "hush") {
			t.Errorf("%v: %s", c, got)
		}
	}
	pods := &kubeList{Items: make([]kubeObject, 1)}
	pods.Items[0].Metadata.Name = "a"
	expect(t, "names", "a.pods.db.svc:1 a.pods.db:1 10.0.0.1:1", qualifyWithNamespace("a.pods:1", pods, "db"), qualifyWithNamespace("a.pods.db:1", pods, "db"), qualifyWithNamespace("10.0.0.1:1", pods, "db"))
}

func TestFindAccess(t *testing.T) {
	t.Parallel()
	s := newAPIServer(t, "pods")
	s.write("namespace", "ours")
	host, port, _ := strings.Cut(s.Listener.Addr().String(), ":")
	files := s.dir + "/none:" + s.write("first", "contexts: [{name: here, context: {cluster: c, user: u}}]") + ":" + s.source("cloudnativepg:///x", "{token: first}").Kubeconfig
	for want, env := range map[string]map[string]string{
		"ours <nil>":    {"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port},
		"default <nil>": {"KUBECONFIG": files},
		"run in a pod":  {"HOME": s.dir},
	} {
		a, err := findKubeAccess(config.Source{}, func(name string) string { return env[name] }, s.dir)
		if err == nil {
			w := try.Get(a.newClient(nil))
			_, err = kubeClient{web: w, namespace: a.namespace}.list(t.Context(), livePodsSelector(""))
			w.close()
		}
		expect(t, env, want, a.namespace, err)
	}
}

func TestCloudNativePG(t *testing.T) {
	t.Parallel()
	s := newAPIServer(t, "clusters", "pods")
	s.put("pods", "a", `"status":{"podIP":"127.0.0.1"},`)
	s.put("pods", "b", `"status":{"podIP":"127.0.0.2"},"spec":{"containers":[{"ports":[{"name":"metrics","containerPort":9},{"name":"postgresql","containerPort":2}]}]},`)
	s.put("pods", "c", "")
	want := s.hear("cloudnativepg://db/main?interval=1h")
	want("namespace db has no Cluster main")
	for _, step := range []struct{ current, target, phase, replica, fenced, want string }{
		{target: "a", want: "no primary yet"},
		{current: "a", target: "a", want: "names 127.0.0.1:5432 as the primary; timeline 0"},
		{current: "a", target: "b", phase: "Upgrading cluster", want: "switchover from 127.0.0.1:5432 to 127.0.0.2:2"},
		{current: "b", target: "b", want: "names 127.0.0.2:2"},
		{current: "b", target: "pending", phase: "Failing over", want: "no primary"},
		{current: "b", target: "a", phase: "Switchover in progress", want: "names 127.0.0.1:5432"},
		{current: "a", target: "a", fenced: `["b"]`, want: "{{127.0.0.2:2 []} fenced}"},
		{current: "a", target: "a", fenced: `["*"]`, want: "no primary"},
		{current: "c", target: "c", want: "no pod with an address"},
		{current: "a", target: "a", replica: `,"spec":{"replica":{"primary":"other"}}`, want: "replica cluster"},
		{current: "a", target: "a", replica: `,"spec":{"replica":{"primary":"main"}}`, want: "names 127.0.0.1:5432"},
		{current: "a", target: "a", replica: `,"spec":{"replica":{"enabled":true,"primary":"main"}}`, want: "replica cluster"},
	} {
		s.put("clusters", "main", fmt.Sprintf(`"status":{"currentPrimary":%q,"targetPrimary":%q,"phase":%q,"systemID":"7"}%s,`, step.current, step.target, step.phase, step.replica),
			"cnpg.io/fencedInstances", step.fenced)
		want(step.want)
	}
}

// A new primary ends all sessions after it has named itself, so writes wait a little longer.
func TestSwitchoverOutlastsTheStatus(t *testing.T) {
	t.Parallel()
	var c cloudNativePG
	var pods kubeList
	var cluster kubeObject
	try.To(json.Unmarshal([]byte(`{"items":[{"metadata":{"name":"a"},"status":{"podIP":"a"}},{"metadata":{"name":"b"},"status":{"podIP":"b"}}]}`), &pods))
	cluster.Status.CurrentPrimary, cluster.Status.TargetPrimary = "a", "b"
	c.answer(&cluster, &pods, time.Now())
	cluster.Status.CurrentPrimary = "b"
	expect(t, "at once", "switchover from a:5432 to b:5432", c.answer(&cluster, &pods, time.Now()))
	expect(t, "later", "names b:5432", c.answer(&cluster, &pods, time.Now().Add(sessionTerminationDelay)))
}
