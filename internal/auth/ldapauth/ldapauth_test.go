package ldapauth

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/go-ldap/ldap/v3"

	"fencepost/internal/auth/hba"
	"fencepost/soak/rig/try"
)

const startTLSAccepted = "\x30\x0c\x02\x01\x01\x78\x07\x0a\x01\x00\x04\x00\x04\x00"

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
		_, _ = c.Write([]byte(startTLSAccepted))
		_, _ = c.Read(make([]byte, 1)) // of the ClientHello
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
	if all, err := serverAddresses(t.Context(), &hba.LDAP{BaseDN: "dc=x,ou=people, DC=example, dc=org", Port: 389}, dns); err != nil || all[0] != "a.:3268" {
		t.Error(all, err)
	}
	if all, err := serverAddresses(t.Context(), &hba.LDAP{BaseDN: "dc=other"}, dns); err == nil {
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
	if _, err := searchUserDN(c, &hba.LDAP{BindDN: "cn=reader"}, "u"); !ldap.IsErrorWithCode(errors.Unwrap(err), ldap.LDAPResultUnwillingToPerform) {
		t.Error(err)
	}
}

// A frozen server still accepts connections. The next server is tried beside it, and it may still answer later.
func TestLateServerGoesOnBesideTheNext(t *testing.T) {
	t.Parallel()
	first := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	defer first.Close()
	port := first.Addr().(*net.TCPAddr).Port
	second := try.Get(net.Listen("tcp", fmt.Sprint("127.0.0.2:", port)))
	defer second.Close()
	ctx, over := context.WithCancel(t.Context())
	failure := make(chan error)
	go func() {
		_, err := connect(ctx, &hba.LDAP{Servers: []string{"127.0.0.1", "127.0.0.2"}, Port: port, StartTLS: true})
		failure <- err
	}()
	late := try.Get(first.Accept())
	defer late.Close()
	next := try.Get(second.Accept())
	defer next.Close()
	try.Get(late.Read(make([]byte, 100)))
	try.Get(late.Write([]byte(startTLSAccepted)))
	if _, err := late.Read(make([]byte, 1)); err != nil {
		t.Errorf("the late server gets no ClientHello: %v", err)
	}
	over()
	if <-failure == nil {
		t.Error("connected")
	}
}
