package auth

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/pgerr"
	"fencepost/internal/wire"
)

// What a server may say, and what the driver is left with: a request for a password that we do not have ends the login before
// anything is sent, all else is the driver's.
func TestLoginWithoutAPassword(t *testing.T) {
	notice := wire.AppendNotice(nil, pgerr.Canceled())
	for name, c := range map[string]struct {
		said []byte
		asks bool
	}{
		"trust":        {wire.AppendReadyForQuery(wire.AppendAuthenticationOk(notice), wire.TxIdle), false},
		"cleartext":    {wire.AppendAuthCleartext(notice), true},
		"SCRAM":        {wire.AppendSASL(nil, []string{mechanism}), true},
		"md5":          {wire.AppendAuthMD5(nil, [4]byte{}), true},
		"an error":     {wire.AppendError(nil, pgerr.Canceled()), false},
		"no protocol":  {[]byte("HTTP/1.1 400 Bad Request"), false},
		"asks anew":    {wire.AppendAuthCleartext(wire.AppendAuthenticationOk(nil)), false}, // logged in: the driver fails on it
		"negotiation":  {wire.AppendAuthMD5(wire.AppendNegotiateProtocolVersion(nil, wire.Version30, nil), [4]byte{}), true},
		"half of it":   {wire.AppendAuthCleartext(nil)[:7], false},
		"half a head":  {wire.AppendAuthCleartext(nil)[:3], false},
		"nothing said": {nil, false},
	} {
		for _, pieces := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.HalfReader, func(r io.Reader) io.Reader { return r }} {
			var answers bytes.Buffer
			got, err := io.ReadAll(NewCredentials("u", "").Login(pieces(bytes.NewReader(c.said)), &answers))
			var e *pgerr.Error
			if asks := errors.As(err, &e); asks != c.asks || !asks && (err != nil || string(got) != string(c.said)) || answers.Len() > 0 {
				t.Errorf("%s: %q, %v, answered %q", name, got, err, answers.Bytes())
			}
		}
	}
}

// driver logs in with pgconn, which knows no password.
func driver(t *testing.T, c *Credentials, server func(user string) *Exchange) error {
	t.Helper()
	cfg, err := pgconn.ParseConfig("host=127.0.0.1 port=1 user=u dbname=d sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	cfg.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		go func() { ended <- serve(theirs, server) }()
		return ours, nil
	}
	cfg.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend { return pgproto3.NewFrontend(c.Login(r, w), w) }
	conn, err := pgconn.ConnectConfig(t.Context(), cfg)
	if err == nil {
		err = conn.Close(t.Context())
	}
	<-ended
	return err
}

// TestLogins: what the settings hold of a user's password, against what the server asks for and has.
func TestLogins(t *testing.T) {
	scram := verifierOf(t, "p", []byte("sixteen bytes it"), 4)
	hash := md5Of("u", "p")
	const ok = ""
	for _, c := range []struct {
		ours, theirs string
		ask          Method
		want         string
	}{
		{"p", "p", Password, ok}, {"p", "p", MD5, ok}, {"p", "p", SCRAM, ok}, {"p", scram, SCRAM, ok}, {"p", hash, MD5, ok}, {"p", scram, Password, ok},
		{hash, "p", MD5, ok}, {hash, hash, MD5, ok}, {hash, hash, Password, "28000"}, {hash, scram, SCRAM, "28000"},
		{scram, scram, SCRAM, "28000"}, {scram, hash, MD5, "28000"}, {"", "p", SCRAM, "28000"}, {"", "", Trust, ok},
		{"x", "p", Password, "28P01"}, {"x", "p", MD5, "28P01"}, {"x", scram, SCRAM, "28P01"},
	} {
		err := driver(t, NewCredentials("u", c.ours), func(user string) *Exchange { return NewExchange(c.ask, user, mustParse(t, user, c.theirs)) })
		if got := codeOf(err); got != c.want || err != nil && got == "" {
			t.Errorf("%.5s… at a server that asks for %v and has %.5s…: %v, want code %q", c.ours, c.ask, c.theirs, err, c.want)
		}
	}
}

func codeOf(err error) string {
	var theirs *pgconn.PgError
	var ours *pgerr.Error
	switch {
	case errors.As(err, &theirs):
		return theirs.Code
	case errors.As(err, &ours):
		return ours.Code
	}
	return ""
}

// TestPassThrough promises: the proof of a client whose verifier is all we have logs in to a server with the same verifier, and to
// no other.
func TestPassThrough(t *testing.T) {
	verifier := verifierOf(t, "pass", []byte("sixteen bytes it"), 4096)
	renewed := verifierOf(t, "pass", []byte("another salt 16b"), 4096)
	server := func(text string) func(string) *Exchange {
		return func(user string) *Exchange { return NewExchange(SCRAM, user, mustParse(t, user, text)) }
	}
	for _, m := range []Method{SCRAM, MD5, Password} {
		e := NewExchange(m, "u", mustParse(t, "u", verifier))
		if o := attempt(t, e, "u", "pass"); !o.done || e.Keys() == nil {
			t.Fatalf("%v: %v, keys %v", m, o.err, e.Keys())
		}
		c := NewCredentials("u", "")
		if first, again := c.Learn(e.Keys()), c.Learn(e.Keys()); first != 1 || again != 1 {
			t.Errorf("learnt %d, %d", first, again)
		}
		if err := driver(t, c, server(verifier)); err != nil {
			t.Errorf("%v: %v", m, err)
		}
		var other *pgerr.Error
		if err := driver(t, c, server(renewed)); !errors.As(err, &other) || !strings.Contains(other.Message, "a different SCRAM verifier") {
			t.Errorf("%v: at a server with another verifier: %v", m, err)
		}
		e = NewExchange(m, "u", mustParse(t, "u", renewed))
		attempt(t, e, "u", "pass")
		if n := c.Learn(e.Keys()); n != 2 {
			t.Errorf("learnt %d", n)
		}
		for _, v := range []string{verifier, renewed} { // while a password is being changed both are good
			if err := driver(t, c, server(v)); err != nil {
				t.Errorf("%v: %v", m, err)
			}
		}
		if text := fmt.Sprintf("%v %+v %#v %s %v", c.keys[0], c.keys[0], *c.keys[0], e.Keys(), c); strings.Contains(text, string(c.keys[0].client)) || !strings.Contains(text, redacted) {
			t.Errorf("shown: %q", text)
		}
	}
	c := NewCredentials("u", "")
	for i, text := range []string{"pass", md5Of("u", "pass"), "pass"} { // what was looked up for the client logs in as it is
		e := NewExchange(MD5, "u", mustParse(t, "u", text))
		attempt(t, e, "u", "pass")
		if n := c.Learn(e.Keys()); n != i+1 || c.Learn(e.Keys()) != n {
			t.Errorf("learnt %d", n)
		}
		if err := driver(t, c, func(user string) *Exchange { return NewExchange(MD5, user, mustParse(t, user, "pass")) }); err != nil {
			t.Error(err)
		}
	}
	refused := NewExchange(SCRAM, "u", mustParse(t, "u", verifier))
	if o := attempt(t, refused, "u", "wrong"); o.done || refused.Keys() != nil {
		t.Error("a wrong password has taught us something")
	}
}

// Keys are derived once for a server's verifier, however many connections are opened.
func TestKeysAreDerivedOnce(t *testing.T) {
	c := NewCredentials("u", "p")
	f := mustParse(t, "u", verifierOf(t, "p", []byte("sixteen bytes it"), 4096)).verifier.Load().creds.KeyFactors
	first, err := c.keysFor(f, "")
	if err != nil {
		t.Fatal(err)
	}
	if again, err := c.keysFor(f, ""); again != first || err != nil {
		t.Error("derived anew")
	}
	for i := range 3 * maxKeys { // a server with a new salt each time costs time, not memory
		f.Salt = fmt.Sprint(i)
		f.Iters = 1
		if _, err := c.keysFor(f, ""); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.keys) != maxKeys {
		t.Errorf("%d keys are kept", len(c.keys))
	}
	f.Iters = maxIterations + 1
	if _, err := c.keysFor(f, ""); err == nil {
		t.Error("a server may ask for any work")
	}
}

// liar is a server's side of a SCRAM exchange that sends what it is told, with %s for the client's nonce.
func liar(first, final string) func(io.ReadWriter) {
	return func(c io.ReadWriter) {
		send := func(b []byte) { _, _ = c.Write(b) }
		send(wire.AppendSASL(nil, []string{mechanism}))
		initial, err := readPassword(c)
		if err != nil {
			return
		}
		_, nonce, _ := strings.Cut(string(initial), "r=")
		send(wire.AppendSASLContinue(nil, []byte(strings.ReplaceAll(first, "%s", nonce))))
		if _, err := readPassword(c); err != nil {
			return
		}
		send(wire.AppendSASLFinal(nil, []byte(final)))
		send(wire.AppendReadyForQuery(wire.AppendAuthenticationOk(nil), wire.TxIdle))
	}
}

// TestLyingServers: a server that breaks the rules of SCRAM gets no session, and one with a long nonce does no harm
// (CVE-2026-6665, CVE-2026-6664).
func TestLyingServers(t *testing.T) {
	salt := base64.StdEncoding.EncodeToString([]byte("sixteen bytes it"))
	signature := "v=" + base64.StdEncoding.EncodeToString(make([]byte, 32))
	for name, said := range map[string][2]string{
		"a signature of nothing":  {"r=%sabc,s=" + salt + ",i=4", signature},
		"an error in the end":     {"r=%sabc,s=" + salt + ",i=4", "e=other-error"},
		"no signature":            {"r=%sabc,s=" + salt + ",i=4", ""},
		"another nonce":           {"r=abc,s=" + salt + ",i=4", signature},
		"our nonce alone":         {"r=%s,s=" + salt + ",i=4", signature},
		"a nonce of 60000 bytes":  {"r=%s" + strings.Repeat("x", 60000) + ",s=" + salt + ",i=4", signature},
		"a nonce of 100000 bytes": {"r=%s" + strings.Repeat("x", 100000) + ",s=" + salt + ",i=4", signature},
		"no salt":                 {"r=%sabc,s=,i=4", signature},
		"a bad salt":              {"r=%sabc,s=*,i=4", signature},
		"no iterations":           {"r=%sabc,s=" + salt + ",i=0", signature},
		"many iterations":         {"r=%sabc,s=" + salt + ",i=2000000000", signature},
		"nothing":                 {"", ""},
	} {
		ours, theirs := net.Pipe()
		go func() {
			liar(said[0], said[1])(theirs)
			theirs.Close()
		}()
		got, err := io.ReadAll(NewCredentials("u", "p").Login(ours, ours))
		ours.Close()
		if err == nil || len(got) > 0 {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}
