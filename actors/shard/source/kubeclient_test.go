package source

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/soak/rig/try"
)

func TestRetryAfter(t *testing.T) {
	t.Parallel()
	const date = "\r\nDate: Mon, 01 Jan 1990 00:00:00 GMT"
	for _, c := range []struct {
		head        string
		least, most time.Duration // between two requests
	}{
		{"429 Too Many Requests\r\nRetry-After: 30", 30 * time.Second, 38 * time.Second},
		{"429 Too Many Requests\r\nRetry-After: 1", time.Second, 2 * time.Second},
		{"503 Service Unavailable\r\nRetry-After: 5", 5 * time.Second, 7 * time.Second},
		{"503 Service Unavailable\r\nRetry-After: Mon, 01 Jan 1990 00:00:08 GMT" + date, 8 * time.Second, 10 * time.Second},
		{"429 Too Many Requests\r\nRetry-After: 99999999999999999999", 5 * time.Minute, 7 * time.Minute},
		{"429 Too Many Requests\r\nRetry-After: 0", longestPause / 2, longestQuota},
		{"429 Too Many Requests\r\nRetry-After: -3", longestPause / 2, longestQuota},
		{"503 Service Unavailable\r\nRetry-After: soon", firstPause, longestPause},
		{"403 Forbidden\r\nRetry-After: 30", firstPause, longestPause},
	} {
		for _, verb := range []string{"list", "watch"} {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				api := kubeClient{listInterval: kubeListInterval, web: scripted(func(request string) string {
					if verb == "watch" && !strings.Contains(request, "watch=true") {
						return answered("200 OK", `{"metadata":{"resourceVersion":"1"}}`)
					}
					return answered(c.head, "")
				})}
				var failed time.Time
				watcher := func(ctx context.Context, attempt int, _ Report) error {
					if gap := time.Since(failed); attempt > 0 && (gap < c.least || gap > c.most) {
						t.Errorf("%s, %q: a pause of %v", verb, c.head, gap)
					}
					if attempt == 4 {
						cancel()
					}
					err := api.listOnChange(ctx, livePodsSelector(""), livePodsSelector(""), func(_, _ *kubeList) (time.Time, error) { return time.Time{}, nil })
					failed = time.Now()
					return err
				}
				w := worker{send: func(any) {}, cfg: Config{Watcher: watcher}}
				w.run(ctx)
				time.Sleep(time.Second) // the connections end
			})
		}
	}
}

// tunnelTo starts a proxy that leads every CONNECT to one address. It wants the user u with the password hush.
func tunnelTo(t *testing.T, addr string) string {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Header.Get("Proxy-Authorization") != "Basic dTpodXNo" {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}
		server := try.Get(net.Dial("tcp", addr))
		defer server.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		try.To(err)
		defer client.Close()
		io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n")
		go func() { // ends when either side closes
			io.Copy(server, client)
			server.Close()
		}()
		io.Copy(client, server)
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

// net/http reads the variables once in a process, so the test starts itself again for each environment.
func TestKubernetesBehindAProxy(t *testing.T) {
	t.Parallel()
	if server := os.Getenv("TEST_API_SERVER"); server != "" {
		fmt.Println(listPods(t.Context(), kubeCluster{Server: server, CA: os.Getenv("TEST_CA"), ServerName: "example.com", Proxy: os.Getenv("TEST_PROXY_URL")}))
		return
	}
	s := newAPIServer(t, "pods")
	addr := tunnelTo(t, s.Listener.Addr().String())
	proxy := "http://u:hush@" + addr
	const byName, byAddress = "https://api.cluster.test:6443", "https://192.0.2.1"
	for _, c := range []struct{ server, env, want string }{
		{byName, "", "no proxy was used"},
		{byName, "HTTPS_PROXY=" + proxy, "listed"},
		{byAddress, "https_proxy=" + proxy + " NO_PROXY=10.0.0.0/8", "listed"},
		{byName, "HTTP_PROXY=" + proxy, "no proxy was used"},
		{byName, "HTTPS_PROXY=" + proxy + " NO_PROXY=.cluster.test", "no proxy was used"},
		{byAddress, "HTTPS_PROXY=" + proxy + " no_proxy=other,192.0.2.0/24", "no proxy was used"},
		{byName, "HTTPS_PROXY=http://" + addr + " NO_PROXY=* TEST_PROXY_URL=" + proxy, "listed"},
		{byName, "HTTPS_PROXY=http://other:hush@" + addr, "the proxy " + addr + " answered 407"},
		{byName, "TEST_PROXY_URL=u:hush@" + addr, "proxy-url must be a URL"},
	} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestKubernetesBehindAProxy$")
		child.Env = append(strings.Fields(c.env), "TEST_API_SERVER="+c.server, "TEST_CA="+s.dir+"/ca.crt", "GORACE=atexit_sleep_ms=0")
		output, err := child.CombinedOutput()
		expect(t, c, c.want, string(output), err)
		if strings.Contains(string(output), "hush") {
			t.Errorf("%v: the proxy's password is in %q", c, output)
		}
	}
}

// listPods says how a list ends. It connects to nothing but loopback.
func listPods(ctx context.Context, cluster kubeCluster) string {
	w, err := kubeAccess{cluster: cluster, user: kubeUser{Token: "first"}}.newClient(nil)
	if err != nil {
		return err.Error()
	}
	defer w.close()
	dial := w.transport.DialContext
	w.transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !strings.HasPrefix(addr, "127.0.0.1:") {
			return nil, fmt.Errorf("no proxy was used for %s", addr)
		}
		return dial(ctx, network, addr)
	}
	if _, err := (kubeClient{web: w, namespace: "db"}).list(ctx, livePodsSelector("")); err != nil {
		return err.Error()
	}
	return "listed"
}
