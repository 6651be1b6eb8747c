package directory

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/go-ldap/ldap/v3"

	"fencepost/internal/auth/hba"
	"fencepost/soak/rig/try"
)

// A server that agrees to StartTLS and then falls silent holds a check only until its time is over.
func TestSilenceAfterStartTLS(t *testing.T) {
	t.Parallel()
	ln := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	ctx, over := context.WithCancel(t.Context())
	defer over()
	go func() {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		_, _ = c.Read(make([]byte, 100))
		_, _ = c.Write([]byte("\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00")) // success
		_, _ = c.Read(make([]byte, 1))                                                     // of the ClientHello
		over()
		_, _ = io.Copy(io.Discard, c)
	}()
	if _, err := connect(ctx, &hba.LDAP{Servers: []string{"127.0.0.1"}, Port: ln.Addr().(*net.TCPAddr).Port, StartTLS: true}); err == nil {
		t.Error("connected")
	}
}

// zone has SRV records by name.
type zone map[string][]*net.SRV

func (z zone) LookupSRV(_ context.Context, service, proto, name string) (string, []*net.SRV, error) {
	return "", z["_"+service+"._"+proto+"."+name], nil
}

func TestServersFromDNS(t *testing.T) {
	t.Parallel()
	dns := zone{"_ldap._tcp.example.org.": {{Target: "a.", Port: 3268}}}
	if all, err := servers(t.Context(), &hba.LDAP{BaseDN: "dc=x,ou=people, DC=example, dc=org", Port: 389}, dns); err != nil || *all[0] != (net.SRV{Target: "a.", Port: 3268}) {
		t.Error(all, err)
	}
	if all, err := servers(t.Context(), &hba.LDAP{BaseDN: "dc=other"}, dns); err == nil {
		t.Error(all)
	}
}

// ldapbinddn without a password reaches the directory, whose refusal is the error.
func TestBindWithoutPassword(t *testing.T) {
	t.Parallel()
	ours, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		_, _ = theirs.Read(make([]byte, 100))
		_, _ = theirs.Write([]byte("\x30\x0c\x02\x01\x01\x61\x07\x0a\x01\x35\x04\x00\x04\x00"))
		_, _ = io.Copy(io.Discard, theirs)
	}()
	c := ldap.NewConn(ours, false)
	c.Start()
	defer c.Close()
	if _, err := find(c, &hba.LDAP{BindDN: "cn=reader"}, "u"); !ldap.IsErrorWithCode(errors.Unwrap(err), ldap.LDAPResultUnwillingToPerform) {
		t.Error(err)
	}
}

// A frozen server still accepts connections. The check must give up on it while there is time for the next server.
func TestFrozenServerLeavesTimeForTheNext(t *testing.T) {
	t.Parallel()
	ln := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	server := &net.SRV{Target: "127.0.0.1", Port: uint16(ln.Addr().(*net.TCPAddr).Port)}
	_, err := open(t.Context(), &hba.LDAP{StartTLS: true}, server, connecting)
	if !errors.Is(err, errSlowStartTLS) {
		t.Errorf("got %v, want %v", err, errSlowStartTLS)
	}
}
