package tokens

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/rs/zerolog"

	"fencepost/internal/auth"
	"fencepost/internal/wire"
)

// vault is a program that prints what a file holds, or fails with what it says if it begins with "!", and notes each run.
type vault struct {
	t   *testing.T
	dir string
	*Source
}

func open(t *testing.T, more ...string) *vault {
	v := &vault{t: t, dir: t.TempDir()}
	const script = `echo "$0" >> runs; read first < says; case "$first" in !*) echo "$first" >&2; exit 3;; esac; cat says`
	v.Source = New("app", append([]string{"sh", "-c", "cd " + v.dir + "; " + script}, more...), zerolog.Nop())
	t.Cleanup(v.Close)
	return v
}

func (v *vault) says(text string) {
	v.t.Helper()
	if err := os.WriteFile(filepath.Join(v.dir, "says"), []byte(text+"\n"), 0o600); err != nil {
		v.t.Fatal(err)
	}
}

func (v *vault) runs() int {
	b, _ := os.ReadFile(filepath.Join(v.dir, "runs"))
	return strings.Count(string(b), "\n")
}

// login logs in at a server that takes what right says, "" for anything, and returns the password it got, or the error.
func (v *vault) login(right string) string {
	got := ""
	err := v.LogIn(v.t.Context(), auth.Server{Host: "db", Port: "5432"}, func(c *auth.Credentials) error {
		got = password(v.t, c)
		if right != "" && got != right {
			return &pgconn.PgError{Code: "28P01"}
		}
		return nil
	})
	if err != nil {
		return err.Error()
	}
	return got
}

func password(t *testing.T, c *auth.Credentials) string {
	t.Helper()
	var said strings.Builder
	if _, err := io.Copy(io.Discard, c.Login(strings.NewReader(string(wire.AppendAuthCleartext(nil))), &said)); err != nil {
		t.Fatal(err)
	}
	m := said.String()
	return m[wire.HeaderSize : 1+int(binary.BigEndian.Uint32([]byte(m[1:5])))-1]
}

func want(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.HasPrefix(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

// One run serves all logins until the password is about to expire, and it is renewed before.
func TestPasswordIsPrintedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := open(t)
		v.says("first\n10m")
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() { want(t, "login", v.login(""), "first") })
		}
		all.Wait()
		if n := v.runs(); n != 1 {
			t.Errorf("%d runs for 20 logins", n)
		}
		v.says("second\n10m")
		time.Sleep(7 * time.Minute)
		want(t, "before its time", v.login(""), "first")
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		if n := v.runs(); n != 2 {
			t.Errorf("%d runs after 9 minutes, want 2", n)
		}
		want(t, "renewed", v.login(""), "second")
	})
}

// A program that fails costs nobody anything while the last password is valid. Then logins fail with its last word; the pauses grow.
func TestProgramFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := open(t)
		v.says("first\n10m")
		want(t, "login", v.login(""), "first")
		v.says("!sealed")
		time.Sleep(9*time.Minute + 59*time.Second)
		want(t, "still valid", v.login(""), "first")
		time.Sleep(2 * time.Second)
		got := v.login("")
		want(t, "expired", got, "credentials of app: password_command failed: exit status 3: !sealed")
		before := v.runs()
		time.Sleep(time.Hour)
		if n := v.runs() - before; n < 55 || n > 65 {
			t.Errorf("%d runs in an hour of failures", n)
		}
		if s := v.Status(); len(s) != 1 || s[0].Failures < 55 || s[0].Err == nil || s[0].Host != "" {
			t.Errorf("status: %+v", s)
		}
		v.says("third")
		time.Sleep(time.Minute + time.Second)
		want(t, "again", v.login(""), "third")
	})
}

// A server that refuses a password which it may have taken before gets a new one; one that refuses that as well is not asked again and again.
func TestServerRefusesAPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := open(t)
		v.says("first")
		want(t, "login", v.login("first"), "first")
		v.says("second")
		time.Sleep(young + time.Second)
		want(t, "changed", v.login("second"), "second")
		before := v.runs()
		for range 10 {
			v.login("third")
		}
		if n := v.runs() - before; n != 0 {
			t.Errorf("%d runs for a user who is not let in", n)
		}
	})
}

// {host} makes it one password for each host.
func TestPasswordOfAHost(t *testing.T) {
	v := open(t)
	v.args = []string{"printf", "{user}@{host}:{port}"}
	for _, host := range []string{"a", "b"} {
		err := v.LogIn(t.Context(), auth.Server{Host: host, Port: "1"}, func(c *auth.Credentials) error {
			want(t, host, password(t, c), "app@"+host+":1")
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
	if n := len(v.Status()); n != 2 {
		t.Errorf("%d commands", n)
	}
}

// The command of a host that has gone runs no more, whether it succeeds or fails. That of a host without logins goes on.
func TestHostGoes(t *testing.T) {
	for _, says := range []string{"first\n10m", "!no such instance"} {
		synctest.Test(t, func(t *testing.T) {
			v := open(t, "{host}")
			var gone atomic.Bool
			v.Wanted = func(to auth.Server) bool { return to == auth.Server{Host: "db", Port: "5432"} && !gone.Load() }
			v.says(says)
			v.login("")
			time.Sleep(9 * time.Minute)
			synctest.Wait()
			before := v.runs()
			gone.Store(true)
			time.Sleep(time.Hour)
			if before < 2 || v.runs() != before || len(v.Status()) != 0 {
				t.Errorf("%d runs before the host went, %d in the end; %+v", before, v.runs(), v.Status())
			}
			v.says("back")
			want(t, "a host that returns", v.login(""), "back")
		})
	}
}

// A login waits for the program no longer than it has time.
func TestProgramHangs(t *testing.T) {
	v := open(t)
	v.args = []string{"sleep", "2"}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	err := v.LogIn(ctx, auth.Server{}, func(*auth.Credentials) error { return nil })
	if !errors.Is(err, context.DeadlineExceeded) || !errors.As(err, new(*auth.UnavailableError)) {
		t.Error(err)
	}
}

func TestParse(t *testing.T) {
	began := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for output, want := range map[string]time.Duration{"p": -1, "p\n": -1, "p\r\n15m\r\n": 15 * time.Minute, "p\n1767225600": 0, "p\n2026-01-01T01:00:00+00:00\n": time.Hour} {
		p, err := parse(output, began)
		if err != nil || p.password != "p" || want >= 0 && !p.expires.Equal(began.Add(want)) || want < 0 && !p.expires.IsZero() {
			t.Errorf("%q: %+v, %v", output, p, err)
		}
	}
	for _, output := range []string{"", "\n", "\np", "secret\nsoon", "secret\n\n\nx", "secret\x00", strings.Repeat("secret", maxOutput)} {
		if p, err := parse(output, began); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%.20q: %+v, %v", output, p, err)
		}
	}
}

// Output beyond the bound is dropped, and a password that has expired is a failure.
func TestUselessOutput(t *testing.T) {
	t.Parallel()
	if _, err := run([]string{"sh", "-c", "{ yes | head -c 100000; echo beyond; } >&2; exit 1"}); err == nil || strings.Contains(err.Error(), "beyond") {
		t.Error(err)
	}
	if _, err := run([]string{"printf", `p\n1`}); !errors.Is(err, errOver) {
		t.Error(err)
	}
}
