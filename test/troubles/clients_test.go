//go:build linux

package troubles

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/try"
)

func (r *run) addr(host string) string { return net.JoinHostPort(host, strconv.Itoa(r.port)) }

// noAnswer is the failure of a pooler that hangs.
const noAnswer = "context deadline exceeded"

// patience is how long a client of the verdict waits. A busy machine cannot end an expected hang, so that wait is short.
func (r *run) patience() time.Duration {
	if r.failure == noAnswer {
		return 3 * time.Second
	}
	return poll.Patience
}

// logIn connects as the user app. It insists on TLS if the settings do.
func (r *run) logIn(ctx context.Context, host, password string) (*pgconn.PgConn, error) {
	mode := "disable"
	if r.settings.keys["client_tls_sslmode"] == "require" {
		mode = "require"
	}
	return pgconn.Connect(ctx, fmt.Sprintf("postgres://%s@%s/app?sslmode=%s", url.UserPassword("app", password), r.addr(host), mode))
}

// insert is a write, because a pooler may repeat a read that has failed.
func insert(ctx context.Context, c *pgconn.PgConn) error {
	results, err := c.Exec(ctx, "INSERT INTO visits DEFAULT VALUES").ReadAll()
	if err == nil && results[0].CommandTag.RowsAffected() != 1 {
		return errors.New("the answer is not that of the INSERT")
	}
	return err
}

// visit logs in, writes and leaves.
func (r *run) visit(limit time.Duration, host, password string) error {
	ctx, cancel := context.WithTimeout(r.t.Context(), limit)
	defer cancel()
	c, err := r.logIn(ctx, host, password)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	return insert(ctx, c)
}

// serves requires that three new clients in a row are served, each at its first attempt.
func (r *run) serves() { r.servesAt("127.0.0.1") }

func (r *run) servesAt(host string) {
	r.judged = true
	for range 3 {
		try.To(r.visit(r.patience(), host, "secret"))
	}
}

// servesWithPassword requires that a client with another password is served.
func (r *run) servesWithPassword(password string) {
	r.judged = true
	try.To(r.visit(r.patience(), "127.0.0.1", password))
}

// servesSoon is serves for a trouble that may cost some clients an error first.
func (r *run) servesSoon() {
	r.judged = true
	end := time.Now().Add(poll.Patience)
	for {
		err := r.visit(time.Until(end), "127.0.0.1", "secret")
		if err == nil || time.Until(end) < time.Second {
			try.To(err)
			return
		}
		r.pass(250 * time.Millisecond)
	}
}

// session logs in a client that stays.
func (r *run) session() *pgconn.PgConn {
	ctx, cancel := context.WithTimeout(r.t.Context(), poll.Patience)
	defer cancel()
	c, err := r.logIn(ctx, "127.0.0.1", "secret")
	r.must(err)
	r.t.Cleanup(func() { c.Conn().Close() })
	return c
}

// servesSession requires that a client which has logged in before the trouble can write.
func (r *run) servesSession(c *pgconn.PgConn) {
	r.judged = true
	ctx, cancel := context.WithTimeout(r.t.Context(), r.patience())
	defer cancel()
	try.To(insert(ctx, c))
}

// keepBusy has some clients want a server connection all the time, until the row ends. Their errors do not count.
func (r *run) keepBusy(clients int) {
	var sessions []*pgconn.PgConn
	for range clients {
		sessions = append(sessions, r.session())
	}
	var running sync.WaitGroup
	r.t.Cleanup(running.Wait)
	ctx := r.t.Context()
	for _, c := range sessions {
		running.Go(func() {
			poll.Each(ctx, 50*time.Millisecond, func() { _ = c.Exec(ctx, "SELECT pg_sleep(0.2)").Close() })
		})
	}
}

// burst has clients visit at the same moment, and waits for them. Their errors do not count.
func (r *run) burst(clients int) {
	var running sync.WaitGroup
	for range clients {
		running.Go(func() { _ = r.visit(5*time.Second, "127.0.0.1", "secret") })
	}
	running.Wait()
}

// crowd opens connections that send greeting and nothing more. The function that it returns closes them.
func (r *run) crowd(connections int, greeting string) (leave func()) {
	var all []net.Conn
	leave = func() {
		for _, c := range all {
			c.Close()
		}
	}
	r.t.Cleanup(leave)
	for range connections {
		c, err := net.DialTimeout("tcp", r.addr("127.0.0.1"), poll.Patience)
		r.must(err)
		all = append(all, c)
		_, _ = c.Write([]byte(greeting)) // the pooler may have closed it
	}
	return leave
}

// visitInVain makes the pooler meet a trouble under which nobody can be served.
func (r *run) visitInVain() {
	if r.visit(2*time.Second, "127.0.0.1", "secret") == nil {
		r.t.Fatal("a client was served during the trouble")
	}
}
