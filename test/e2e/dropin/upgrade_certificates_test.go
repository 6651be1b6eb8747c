package dropin

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"testing"

	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
	"fencepost/test/kit/tcpproxy"
)

const verifyingINI = "server_tls_sslmode = verify-full\nserver_tls_ca_file = $DIR/ca.crt\nserver_connect_timeout = 3600"

// behindCertificate returns the line of a database that leads to l's server through a proxy, which shows a certificate of ca.
func behindCertificate(t *testing.T, l *Lab, ca *testcert.Draft) string {
	leaf := testcert.NewDraft("localhost", ca)
	shown := &tls.Config{Certificates: []tls.Certificate{try.Get(tls.X509KeyPair(leaf.PEM(), leaf.KeyPEM()))}}
	addr := tcpproxy.Listen(t, tcpproxy.AnyPort, tcpproxy.To(l.Node.Addr(), func(client, server net.Conn) {
		_, _ = io.ReadFull(client, make([]byte, len(AskTLS))) // A failure ends the handshake too.
		_, _ = client.Write([]byte{'S'})
		tcpproxy.Join(tls.Server(client, shown), server)
	}))
	return fmt.Sprintf("app = host=localhost port=%d dbname=$DB", Place{Addr: addr}.Port())
}

// The last release accepts a weak CA. check --connect names it, and the upgrade does not take place.
func TestUpgradeStopsAtARefusedCertificate(t *testing.T) {
	t.Parallel()
	released, _ := ReleasedProgram(t)
	l := BareLab(t)
	ca := testcert.NewCADraft("weak", nil)
	ca.Key = try.Get(rsa.GenerateKey(rand.Reader, 1024))
	b := LayBouncer(t, l, withDatabases(behindCertificate(t, l, ca), verifyingINI))
	b.File("ca.crt", string(ca.PEM()))
	today := b.Program
	b.Program = released
	old := b.Start(nil)
	b.Client().Asks(t, "SELECT 1", "1")

	asSuccessor := []string{"reload", "-c", "pgbouncer.ini", fmt.Sprint(old.Process.Pid)}
	for _, args := range [][]string{{"check", "--connect", "-c", "pgbouncer.ini"}, {"-R", "pgbouncer.ini"}, asSuccessor} {
		ctx, cancel := context.WithTimeout(t.Context(), Patience)
		defer cancel()
		command := exec.CommandContext(ctx, today, args...)
		command.Dir = b.Dir
		out, err := command.CombinedOutput()
		if err == nil || ctx.Err() != nil {
			t.Fatalf("%s: %v\n%s", args, err, out)
		}
		Mentions(t, strings.Join(args, " "), string(out), "localhost:", "weak RSA key of 1024 bits", "server_tls_ca_file")
		b.Client().Asks(t, "SELECT 1", "1")
	}
	b.Logs("a successor did not start")

	// Without a running process, a start must go on to serve the other databases.
	alone := LayBouncer(t, l, withDatabases(behindCertificate(t, l, ca), verifyingINI))
	alone.File("ca.crt", string(ca.PEM()))
	alone.Start(nil, "-R")
}

func TestUpgradePassesServersThatDoNotAnswer(t *testing.T) {
	t.Parallel()
	l := BareLab(t)
	ca := testcert.NewCADraft("root", nil)
	silent := tcpproxy.Listen(t, tcpproxy.AnyPort, func(c net.Conn) { _, _ = io.Copy(io.Discard, c) })
	others := fmt.Sprintf("\ndown = host=localhost port=%d\nsilent = host=localhost port=%d", Place{Addr: FreeAddr(t)}.Port(), Place{Addr: silent}.Port())
	b := LayBouncer(t, l, withDatabases(behindCertificate(t, l, ca)+others, verifyingINI))
	b.File("ca.crt", string(ca.PEM()))
	b.Start(nil)
	b.Start(nil, "-R")
	b.Logs("has left the shared port")
	b.Client().Asks(t, "SELECT 1", "1")
}
