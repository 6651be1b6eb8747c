package protocol

import (
	"encoding/binary"
	"strings"
	"syscall"
	"testing"
	"time"

	"fencepost/internal/wire"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
	. "fencepost/test/e2e"
)

// badGreetings are first packets that begin no session. Each ends with an error of this code, or without a word, and with
// the connection closed.
var badGreetings = []struct {
	name   string
	packet []byte
	code   string // "" for a close without a word
}{
	{"length 0", LengthWord(0, "xxxx"), "08P01"},
	{"length 4", LengthWord(4, "xxxx"), "08P01"},
	{"length 7", LengthWord(7, "xxxx"), "08P01"},
	{"length just above the limit", LengthWord(10001, "\x00\x03\x00\x00"), "08P01"},
	{"length 2^31-1", LengthWord(0x7fffffff, "\x00\x03\x00\x00user\x00x\x00\x00"), "08P01"},
	{"length 2^31", LengthWord(0x80000000, "\x00\x03\x00\x00user\x00x\x00\x00"), "08P01"},
	{"length 2^32-1", LengthWord(0xffffffff, "\x00\x03\x00\x00user\x00x\x00\x00"), "08P01"},
	{"HTTP", []byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"), "08P01"},
	{"SSH", []byte("SSH-2.0-OpenSSH_9.2\r\n"), "08P01"},
	{"TLS ClientHello", []byte("\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03"), ""},
	{"major version 2", StartupPacket(2<<16, "user", AnyUser), "0A000"},
	{"major version 4", StartupPacket(4<<16, "user", AnyUser), "0A000"},
	{"no user", StartupPacket(Version30, "database", "transaction"), "28000"},
	{"no parameters", StartupPacket(Version30), "28000"},
	{"name without value", LengthWord(14, "\x00\x03\x00\x00user\x00\x00"), "08P01"},
	{"no end of a string", LengthWord(13, "\x00\x03\x00\x00usera"), "08P01"},
	{"bytes behind the end", LengthWord(18, "\x00\x03\x00\x00user\x00x\x00\x00xx"), "08P01"},
	{"SSLRequest too long", LengthWord(12, "\x04\xd2\x16\x2fxxxx"), "08P01"},
	{"CancelRequest too short", LengthWord(12, "\x04\xd2\x16\x2exxxx"), ""},
	{"CancelRequest too long", LengthWord(12+257, "\x04\xd2\x16\x2exxxx"+strings.Repeat("x", 257)), ""},
	{"CancelRequest with an unknown key", LengthWord(16, "\x04\xd2\x16\x2exxxxyyyy"), ""},
	{"replication on the console", StartupPacket(Version30, "user", AnyUser, "database", "pgbouncer", "replication", "true"), "0A000"},
	{"replication with nonsense", StartupPacket(Version30, "user", AnyUser, "replication", "perhaps"), "22023"},
	{"unknown database", StartupPacket(Version30, "user", AnyUser, "database", "nowhere"), "3D000"},
	{"no database, and none of the user's name", StartupPacket(Version30, "user", AnyUser), "3D000"},
	{"database that the server does not have", StartupPacket(Version30, "user", AnyUser, "database", "missing"), "3D000"}, // 6.08
	{"console for somebody else", StartupPacket(Version30, "user", AnyUser, "database", "fencepost"), "28000"},
}

func TestBadGreetings(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `client_login_timeout = "1h"`) // so each refusal is due to the packet itself
	for _, bad := range badGreetings {
		want := "E[" + bad.code + "] EOF"
		if bad.code == "" {
			want = "EOF"
		}
		got, err := Greet(l.Pooler.Addr, bad.packet)
		Check(t, bad.name, got, err, want)
	}
	// The server's own words about a database that it does not have.
	c := MustDial(t, l.Pooler.Addr)
	Must(t, c.Write(StartupPacket(Version30, "user", AnyUser, "database", "missing")))
	m, err := c.Next()
	if err != nil || !strings.Contains(Field(m.Body, wire.FieldMessage), `database "this database does not exist" does not exist`) {
		t.Errorf("the client of a missing database is told %q, %v", m.Body, err)
	}
	healthy(t, l)
}

// A user who cannot log in for what the settings lack keeps nobody else out, at a start and at a reload. The client hears what
// PostgreSQL would tell it, the log has the reason.
func TestLoginsThatTheSettingsExclude(t *testing.T) {
	t.Parallel()
	const hash = "md5aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	l := NewLab(t, "15", `auth_type = "scram-sha-256"`, `log_level = "info"`, `admin_users = ["ops", "nobody"]`)
	said := func(since time.Time, parts ...string) {
		t.Helper()
		Await(t, strings.Join(parts, " "), func() bool { return len(l.Pooler.Lines(since, parts...)) == 1 })
	}
	said(time.Time{}, `"warn"`, "settings: warning", "fencepost.admin_users", "there is no section")
	began := time.Now().Truncate(time.Millisecond) // as the log has it
	l.Pooler.Edit(t, func(s string) string {
		return s + "\n[users.hashed]\npassword = \"" + hash + "\"\n[users.empty]\npool_size = 1\n"
	})
	Must(t, l.Pooler.Signal(syscall.SIGHUP))
	said(began, "settings reloaded")
	said(began, `"warn"`, "settings: warning", "users.hashed.password", "is an md5 hash")
	said(began, `"warn"`, "settings: warning", "users.empty.password", "is not set")
	for user, reason := range map[string]string{"hashed": "an md5 secret cannot be used with scram-sha-256", "empty": "user has no password", "nobody": "no such user"} {
		Check(t, user, WhoAndWhere(t, l.Transaction(), user, "transaction"), nil, "refused with 28P01")
		said(began, "login refused", user, reason)
	}
	Check(t, "app", WhoAndWhere(t, l.Transaction(), AppUser, "transaction"), nil, AppUser+"|"+l.DB)
}

// healthy checks that Fencepost serves.
func healthy(t testing.TB, l *Lab) {
	t.Helper()
	for _, at := range []Place{l.Transaction(), l.Session()} {
		c := MustLogin(t, at)
		c.Asks(t, "SELECT 'healthy'", "healthy")
		c.Terminate()
	}
	if !l.Pooler.Running() {
		t.Error("Fencepost has ended")
	}
}

func sasl(mechanism string, length int32, data string) []byte {
	body := binary.BigEndian.AppendUint32([]byte(mechanism+"\x00"), uint32(length))
	return typed(wire.MsgPasswordResponse, append(body, data...))
}

// typed is a message of a type with a body.
func typed(typ byte, body []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{typ}, uint32(len(body)+4)), body...)
}

const (
	scram       = "SCRAM-SHA-256"
	clientFirst = "n,,n=,r=abcdefghijklmnopqrstuvwx"
)

// badAnswers are messages in place of the first answer of a SCRAM login.
var badAnswers = []struct {
	name   string
	packet []byte
	code   string
}{
	{"unknown mechanism", sasl("PLAIN", 4, "abcd"), "08P01"},
	{"PLUS without TLS", sasl("SCRAM-SHA-256-PLUS", int32(len(clientFirst)), clientFirst), "08P01"},
	{"length larger than the message", sasl(scram, 1000, clientFirst), "08P01"},
	{"length 2^31-1", sasl(scram, 0x7fffffff, clientFirst), "08P01"},
	{"length -2", sasl(scram, -2, clientFirst), "08P01"},
	{"length smaller than the message", sasl(scram, 3, clientFirst), "08P01"},
	{"mechanism without end", typed(wire.MsgPasswordResponse, []byte(scram)), "08P01"},
	{"empty", typed(wire.MsgPasswordResponse, nil), "08P01"},
	{"too long", sasl(scram, 70000, strings.Repeat("x", 70000)), "08P01"},
	{"length word 3", []byte("p\x00\x00\x00\x03xxxxxxxx"), "08P01"},
	{"length word 2^31-1", []byte("p\x7f\xff\xff\xffxxxxxxxx"), "08P01"},
	{"length word 2^32-1", []byte("p\xff\xff\xff\xffxxxxxxxx"), "08P01"},
	{"a query", typed(wire.MsgQuery, []byte("SELECT 1\x00")), "08P01"},
	{"nonsense in SCRAM", sasl(scram, 8, "nonsense"), "08P01"},
	{"a plain password", typed(wire.MsgPasswordResponse, []byte(AppPassword+"\x00")), "08P01"},
	{"type 0", []byte("\x00\x00\x00\x00\x04"), "08P01"},
	{"goodbye", typed(wire.MsgTerminate, nil), ""},
}

func TestBadPasswordMessages(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", `auth_type = "scram-sha-256"`)
	for _, bad := range badAnswers {
		c := MustDial(t, l.Pooler.Addr)
		Must(t, c.Write(StartupPacket(Version30, "user", AppUser, "database", "transaction")))
		got, err := c.First("R")
		Check(t, "request", got, err, "R[10]")
		Must(t, c.Write(bad.packet))
		want := "E[" + bad.code + "] EOF"
		if bad.code == "" {
			want = "EOF"
		}
		got, err = c.Answers(1)
		Check(t, bad.name, got, err, want)
	}
	// The second message of the exchange, and users who do not exist.
	for _, user := range []string{AppUser, "nobody"} {
		for name, second := range map[string]string{"garbage": "garbage", "another nonce": "c=biws,r=xyz,p=AAAA", "empty": ""} {
			c := MustDial(t, l.Pooler.Addr)
			Must(t, c.Write(StartupPacket(Version30, "user", user, "database", "nowhere")))
			Must(t, c.Write(sasl(scram, int32(len(clientFirst)), clientFirst)))
			Must(t, c.Write(typed(wire.MsgPasswordResponse, []byte(second))))
			got, err := c.Answers(1)
			if err != nil || !strings.HasPrefix(got, "R[10] R[11] E[") || !strings.HasSuffix(got, "EOF") {
				t.Errorf("%s as %s: %s, %v", name, user, got, err)
			}
		}
	}
}

// All the places where a client may fall silent during its login end with client_login_timeout.
func TestTimedLoginTimeout(t *testing.T) {
	l := NewLab(t, "18", `auth_type = "scram-sha-256"`, `client_login_timeout = "700ms"`)
	l.Each(4, func(i int) error {
		began := time.Now() // the limit counts from the accept
		c := try.Get(Dial(l.Pooler.Addr))
		defer c.Terminate()
		packet := StartupPacket(Version30, "user", AppUser, "database", "transaction")
		try.To(c.Write([][]byte{nil, packet[:9], packet, append(packet, sasl(scram, int32(len(clientFirst)), clientFirst)...)}[i]))
		got, err := c.Answers(1)
		want := []string{"EOF", "EOF", "R[10] E[08P01] EOF", "R[10] R[11] E[08P01] EOF"}[i]
		Check(t, "silence", got, err, want)
		Lasted(t, "it ended", began, 500*time.Millisecond)
		return nil
	})
}

// Beyond max_client_conn a client is told, the console stays open, and a place that becomes free is used.
func TestTooManyClients(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "max_client_conn = 5")
	var open []*Raw
	for range 5 {
		open = append(open, MustLogin(t, l.Transaction()))
	}
	packet := StartupPacket(Version30, "user", AnyUser, "database", "transaction")
	got, err := Greet(l.Pooler.Addr, packet)
	Check(t, "sixth client", got, err, "E[53300] EOF")
	if rows := l.Rows("SHOW VERSION"); len(rows) != 1 {
		t.Errorf("the console at the limit: %q", rows)
	}
	open[0].Terminate()
	err = poll.Eventually(func() (bool, error) {
		got, err := Greet(l.Pooler.Addr, packet)
		return got == "R[0] Z[I]", err
	})
	if err != nil {
		t.Errorf("after one has left: %v", err)
	}
}
