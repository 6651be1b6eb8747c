package protocol

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/pgcluster"
	. "fencepost/test/e2e"
)

func request(code uint32) []byte {
	return binary.BigEndian.AppendUint32([]byte{0, 0, 0, 8}, code)
}

var (
	sslRequest    = request(80877103)
	gssencRequest = request(80877104)
)

// drip writes each byte on its own.
func drip(c *Raw, p []byte) error {
	for i := range p {
		if err := c.Write(p[i : i+1]); err != nil {
			return err
		}
	}
	return nil
}

// oneByte reads a single byte, the answer to a request for encryption.
func oneByte(c *Raw) (string, error) {
	if err := c.Socket.SetReadDeadline(time.Now().Add(Patience)); err != nil {
		return "", err
	}
	b, err := c.In.ReadByte()
	return string(b), err
}

// A role and a database with names of more than 63 bytes are the ones that PostgreSQL made of them. A name that is cut in the middle
// of a character is nobody's, there as here.
func TestLongNames(t *testing.T) {
	t.Parallel()
	role, half := strings.Repeat("r", 63), strings.Repeat("h", 62)
	n, db := NewDatabase(t, "15")
	long := db + "_" + strings.Repeat("d", 63-len(db)-1)
	ctx := t.Context()
	for _, sql := range []string{`CREATE ROLE "` + role + `x" LOGIN`, `CREATE ROLE "` + half + `é" LOGIN`, `CREATE DATABASE "` + long + `x"`} {
		Must(t, n.Exec(ctx, sql))
	}
	t.Cleanup(func() {
		err := n.Exec(context.WithoutCancel(ctx), TerminateAll(long), `DROP DATABASE "`+long+`"`, `DROP ROLE "`+role+`", "`+half+`"`)
		if err != nil {
			t.Logf("clean up: %v", err)
		}
	})
	p := StartPooler(t, Settings{Host: n.Addr(), DBName: db, Lines: []string{`auth_type = "password"`},
		Sections: "[databases.\"*\"]\nshard = \"main\"\n[users." + role + "]\npassword = \"" + AppPassword + "\"\n[users." + half +
			"]\npassword = \"" + AppPassword + "\"\n"})
	for _, at := range []Place{{Name: "direct", Addr: n.Addr(), Database: long}, {Name: "pooler", Addr: p.Addr, Database: long}} {
		for _, name := range []struct{ user, database, want string }{
			{role, long, role + "|" + long}, {role + "x", long + "x", role + "|" + long}, {role + "éé", long, role + "|" + long}, {half, long, half + "|" + long},
			{half + "é", long, "refused with 28P01"}, {role, long[:62] + "é", "refused with 3D000"},
		} {
			got := strings.Replace(WhoAndWhere(t, at, name.user, name.database), "28000", "28P01", 1) // the server asks nobody for a password
			Check(t, fmt.Sprintf("%s: %s in %s", at.Name, name.user, name.database), got, nil, name.want)
		}
	}
}

// Field case 5.01.
func TestStartupInPieces(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	AtEach(t, l, func(t *testing.T, at Place) {
		long := strings.Repeat("x", 6000)
		for _, name := range []string{"short", long} {
			c := MustDial(t, at.Addr)
			p := StartupPacket(Version30, "user", AnyUser, "database", at.Database, "application_name", name)
			if name == long {
				Must(t, c.Write(p))
			} else {
				Must(t, drip(c, p))
			}
			got, err := c.Answers(1)
			if before, _, found := strings.Cut(got, " N["); found {
				got = before + " Z[I]" // the server says that it cuts the name
			}
			Check(t, "login", got, err, "R[0] Z[I]")
			c.Asks(t, "SHOW application_name", name[:min(len(name), 63)])
		}
		// Every later message in pieces, too.
		c := MustLogin(t, at)
		p, err := soakraw.Encode(Script(Run("SELECT $1::text", "in pieces"), Sync)...)
		Must(t, err)
		Must(t, drip(c, p))
		Should(t, c.Expect("1 2 D[in pieces] C[SELECT 1] Z[I]"))
	})
}

// A password message that comes in pieces, for the methods that ask for one.
func TestPasswordInPieces(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `auth_type = "password"`)
	for _, password := range []string{AppPassword, "wrong"} {
		c := MustDial(t, l.Pooler.Addr)
		Must(t, c.Write(StartupPacket(Version30, "user", AppUser, "database", "transaction")))
		got, err := c.First("R")
		Check(t, "request", got, err, "R[3]")
		p, err := soakraw.Encode(&pgproto3.PasswordMessage{Password: password})
		Must(t, err)
		Must(t, drip(c, p))
		want := "R[0] Z[I]"
		if password != AppPassword {
			want = "E[28P01] EOF"
		}
		Should(t, c.Expect(want), password)
	}
}

// asksForGSS tells the request for which the server is no reference: Debian's and conda-forge's builds accept it, Fencepost declines.
func asksForGSS(request []byte) bool { return slices.Equal(request, gssencRequest) }

// Field case 5.06: libpq asks for GSSAPI first when there is a ticket, then for TLS, then starts up; or the other way.
func TestEncryptionRequests(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	AtEach(t, l, func(t *testing.T, at Place) {
		for _, order := range [][][]byte{{gssencRequest, sslRequest}, {sslRequest, gssencRequest}, {sslRequest}, {gssencRequest}} {
			if at.Name == "direct" && slices.ContainsFunc(order, asksForGSS) {
				continue
			}
			c := MustDial(t, at.Addr)
			for _, p := range order {
				Must(t, drip(c, p))
				got, err := oneByte(c)
				Check(t, "answer", got, err, "N")
			}
			got, err := c.Startup(Version30, "user", AnyUser, "database", at.Database)
			Check(t, "login", got, err, "R[0] Z[I]")
		}
	})
}

// Field case 5.05: what is sent behind a request for encryption without waiting for the answer is never taken as a
// startup packet.
func TestBytesBehindEncryptionRequest(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	AtEach(t, l, func(t *testing.T, at Place) {
		for _, p := range [][]byte{sslRequest, gssencRequest} {
			if at.Name == "direct" && asksForGSS(p) {
				continue
			}
			c := MustDial(t, at.Addr)
			Must(t, c.Write(append(p[:8:8], StartupPacket(Version30, "user", AnyUser, "database", at.Database)...)))
			Must(t, c.Socket.SetReadDeadline(time.Now().Add(Patience)))
			b, err := io.ReadAll(c.In)
			if err != nil && !Gone(err) {
				t.Fatal(err)
			}
			text := strings.TrimPrefix(string(b), "N")
			if strings.Contains(text, "Z\x00\x00\x00\x05I") || len(text) > 0 && text[0] != 'E' {
				t.Errorf("%x was answered with %q", p, b)
			}
			if at.Name != "direct" && Field([]byte(text[min(5, len(text)):]), wire.FieldCode) != "08P01" {
				t.Errorf("%x was answered with %q, want 08P01", p, b)
			}
		}
	})
}

// Field case 5.04, and protocol 3.2: what a server of version 18 answers.
func TestProtocolNegotiation(t *testing.T) {
	t.Parallel()
	pgcluster.Need(t, "18") // the first server that speaks 3.2
	l := NewLab(t, "18")
	AtEach(t, l, func(t *testing.T, at Place) {
		for _, v := range []struct {
			version uint32
			params  []string
			want    string
			secret  int
		}{
			{Version30, nil, "R[0] Z[I]", 4},
			{Version32, nil, "R[0] Z[I]", 32},
			{Version30, []string{"_pq_.fence", "1"}, "v[30000 _pq_.fence] R[0] Z[I]", 4},
			{Version32, []string{"_pq_.fence", "1", "_pq_.wall", ""}, "v[30002 _pq_.fence,_pq_.wall] R[0] Z[I]", 32},
			{3<<16 | 7, nil, "v[30002 ] R[0] Z[I]", 32},
			{3<<16 | 9999, []string{"_pq_.fence", "1"}, "v[30002 _pq_.fence] R[0] Z[I]", 32}, // greased, as libpq does
		} {
			c := MustDial(t, at.Addr)
			what := fmt.Sprintf("%x %v", v.version, v.params)
			got, err := c.Startup(v.version, append(v.params, "user", AnyUser, "database", at.Database)...)
			Check(t, what, got, err, v.want)
			if len(c.Secret) != v.secret || c.PID == 0 {
				t.Errorf("%s: secret of %d bytes and pid %d, want %d bytes", what, len(c.Secret), c.PID, v.secret)
			}
			c.Asks(t, "SELECT 'works'", "works")
		}
	})
}

// Field case 5.03: the settings in options are applied in every transaction, or refused by name.
func TestOptions(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	lenient := StartPooler(t, Settings{Host: l.Node.Addr(), DBName: l.DB, Lines: []string{`ignore_startup_parameters = ["options"]`}})
	login := func(addr, database string, params ...string) (string, *Raw, string) {
		c := MustDial(t, addr)
		Must(t, c.Write(StartupPacket(Version30, append(params, "user", AnyUser, "database", database)...)))
		var said string
		got, err := c.Until(func(m soakraw.Message) bool {
			if m.Type == wire.MsgErrorResponse {
				said = Field(m.Body, wire.FieldMessage)
			}
			return m.Type == wire.MsgReadyForQuery
		})
		Must(t, err)
		return got, c, said
	}
	all := `-c TimeZone=Asia/Tokyo --application_name=a\ b\\c -cDateStyle=German --client-encoding=latin1 -c IntervalStyle=iso_8601`
	AtEach(t, l, func(t *testing.T, at Place) {
		got, c, _ := login(at.Addr, at.Database, "options", all)
		Check(t, "login", got, nil, "R[0] Z[I]")
		for range 20 {
			for name, want := range map[string]string{"TimeZone": "Asia/Tokyo", "application_name": `a b\c`, "DateStyle": "German, DMY",
				"client_encoding": "LATIN1", "IntervalStyle": "iso_8601"} {
				c.Asks(t, "SHOW "+name, want)
				if c.Params[name] != want {
					t.Errorf("%s: the client was told %q, want %q", name, c.Params[name], want)
				}
			}
		}
	})
	for _, value := range []string{"-d 5", "-c"} { // what is no setting
		for _, mode := range []string{"session", "transaction"} {
			got, _, said := login(l.Pooler.Addr, mode, "options", value)
			Check(t, value, got, nil, "E[0A000] EOF")
			if !strings.Contains(said, "options") {
				t.Errorf("%s: the error does not say what is wrong: %s", value, said)
			}
			got, c, _ := login(lenient.Addr, mode, "options", value)
			Check(t, "with ignore_startup_parameters, "+value, got, nil, "R[0] Z[I]")
			c.Asks(t, "SELECT 1", "1")
		}
	}
}

// What many drivers send must simply work.
func TestUsualStartupParameters(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18")
	AtEach(t, l, func(t *testing.T, at Place) {
		c := MustLogin(t, at, "extra_float_digits", "2", "client_encoding", "UTF8", "datestyle", "ISO", "TIMEZONE", "Europe/Berlin")
		for name, want := range map[string]string{"client_encoding": "UTF8", "datestyle": "ISO, MDY", "timezone": "Europe/Berlin"} {
			c.Asks(t, "SHOW "+name, want)
		}
	})
}
