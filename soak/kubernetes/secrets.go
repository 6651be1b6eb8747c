package kubernetes

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/kubernetes/node"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
	"fencepost/soak/routine/pools"
)

// This file has the release's Secrets, and the step that changes one.

const (
	adminUser     = "ops"
	adminPassword = "console-password"
	// unusedPassword fills the second place in the list of the application's passwords, outside a rotation.
	unusedPassword = "unused-password"
	mainSecret     = "fencepost"
	tlsSecret      = "fencepost-tls"

	invalidPassword = "28P01"
)

func (l *lab) createSecrets(ctx context.Context) {
	key := make([]byte, 32)
	try.Get(rand.Read(key))
	l.kubectl(ctx, "create", "secret", "generic", mainSecret,
		"--from-literal", "fleet-key="+base64.StdEncoding.EncodeToString(key),
		"--from-literal", "app-password="+l.password,
		"--from-literal", "other-app-password="+unusedPassword,
		"--from-literal", "ops-password="+adminPassword)

	ca := testcert.New(testcert.Folder(l.dir))
	l.ca = ca.CA
	certificate := ca.Issue(pools.FleetName, addServiceAddresses)
	l.kubectl(ctx, "create", "secret", "tls", tlsSecret, "--cert", certificate.Cert, "--key", certificate.Key)
}

// addServiceAddresses lists them all, because the applications connect by address, and the Service gets its own only later.
func addServiceAddresses(c *x509.Certificate) {
	services := netip.MustParsePrefix(node.ServiceRange)
	for addr := services.Addr(); services.Contains(addr); addr = addr.Next() {
		c.IPAddresses = append(c.IPAddresses, addr.AsSlice())
	}
}

func (l *lab) passfile() string { return filepath.Join(l.dir, "pgpass") }

// givePassword makes all applications use a password for their next logins.
func (l *lab) givePassword(password string) {
	l.password = password
	next := l.writeFile("pgpass.next", []byte("*:*:*:*:"+password+"\n"))
	try.To(os.Rename(next, l.passfile()))
}

// rotatePassword follows "Changing a password" in docs/logins.md. A changed Secret needs neither RELOAD nor a restart.
func (l *lab) rotatePassword(ctx context.Context) {
	const next = "second-password"
	old := l.password
	before := l.pods.members()

	l.storePasswords(ctx, next, old)
	for _, p := range before {
		await(ctx, patience, p.name()+" accepts the new password", func() bool { return acceptsPassword(ctx, p, next) })
	}
	try.To(poll.For(ctx, time.Second))
	l.execute(ctx, l.primary, "postgres", fmt.Sprintf("ALTER ROLE %s PASSWORD '%s'", appUser, next))
	l.givePassword(next)
	l.awaitServed(ctx)

	l.storePasswords(ctx, next, unusedPassword)
	for _, p := range before {
		await(ctx, patience, p.name()+" refuses the old password", func() bool { return !acceptsPassword(ctx, p, old) })
	}

	// Without this, the pods might not log in to a server before the step ends.
	console := l.openConsole()
	defer console.Close()
	try.Get(console.Run(ctx, "RECONNECT FLEET"))
	l.expectAmong(before, l.pods.members(), "a change of the Secret")
}

func (l *lab) storePasswords(ctx context.Context, first, second string) {
	patch := map[string]map[string]string{"stringData": {"app-password": first, "other-app-password": second}}
	l.kubectl(ctx, "patch", "secret", mainSecret, "--patch", string(try.Get(json.Marshal(patch))))
}

// acceptsPassword ends the run if the login fails for another reason.
func acceptsPassword(ctx context.Context, member pod, password string) bool {
	conn, err := connectToMember(ctx, member, password)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok && refusal.Code == invalidPassword {
		return false
	}
	try.To(err)
	pgcluster.HangUp(conn)
	return true
}

// connectToMember logs in as the application, but bypasses the Service.
func connectToMember(ctx context.Context, member pod, password string) (*pgx.Conn, error) {
	const format = "postgresql://%s:%s@%s:6432/%s?sslmode=require&connect_timeout=30"
	return pgx.Connect(ctx, fmt.Sprintf(format, appUser, password, member.Status.PodIP, appDatabase))
}
