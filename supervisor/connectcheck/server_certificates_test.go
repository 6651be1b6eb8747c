package connectcheck

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"fencepost/internal/config"
	"fencepost/internal/wire"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	"fencepost/test/kit/tcpproxy"
)

// A server is checked even if no login goes to it, or only a cluster manager names it.
func TestRefusedCertificatesWithoutALogin(t *testing.T) {
	t.Parallel()
	ca := testcert.New(t)
	pair := ca.Issue("localhost", nil)
	shown := &tls.Config{Certificates: []tls.Certificate{try.Get(tls.LoadX509KeyPair(pair.Cert, pair.Key))}}
	addr := tcpproxy.Listen(t, tcpproxy.AnyPort, func(c net.Conn) {
		_, _ = io.ReadFull(c, wire.AppendSSLRequest(nil)) // The client judges.
		_, _ = c.Write([]byte{wire.EncryptionAccepted})
		_ = tls.Server(c, shown).Handshake()
	})
	host, port, _ := net.SplitHostPort(addr)
	answers := map[string]string{
		"/config":  `{}`,
		"/cluster": fmt.Sprintf(`{"members": [{"name": "a", "role": "leader", "state": "running", "host": %q, "port": %s}]}`, host, port),
		"/patroni": `{"database_system_identifier": "1"}`,
		"/history": `[]`,
	}
	patroni := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, answers[r.URL.Path]) }))
	defer patroni.Close()
	settings := func(caFile, shard string) *config.Config {
		const text = "[fencepost]\nserver_tls_sslmode = 'verify-ca'\nserver_tls_ca_file = %q\n[shards.main]\n%s\n[databases.'*']\nshard = 'main'\n[users.app]\n"
		return try.Get(config.Parse("f.toml", fmt.Appendf(nil, text, caFile, shard)))
	}

	reported := fmt.Sprintf("monitor_user = 'm'\nmonitor_password = 'secret'\nsources = [{url = 'patroni://%s'}]", patroni.Listener.Addr())
	if err := RefusedCertificates(t.Context(), settings(ca.CA, reported)); err != nil {
		t.Errorf("a good certificate: %v", err)
	}
	otherCA := testcert.New(t).CA
	if err := RefusedCertificates(t.Context(), settings(otherCA, reported)); !strings.Contains(fmt.Sprint(err), addr) {
		t.Errorf("a host that Patroni reports: %v", err)
	}
	_, err := Run(t.Context(), settings(otherCA, fmt.Sprintf("hosts = [{addr = %q, role = 'any'}]", addr)), io.Discard)
	if !strings.Contains(fmt.Sprint(err), certificateAdvice) {
		t.Errorf("a host without a required login: %v", err)
	}
}
