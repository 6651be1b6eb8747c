package sessions

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/internal/wire"
	soakraw "fencepost/soak/raw"
	. "fencepost/test/e2e"
)

// What a client listens to after its statements is what it would listen to on the server itself, and nobody else listens to it.
func TestListen(t *testing.T) {
	t.Parallel()
	l := NewLab(t, "18", "default_pool_size = 1")
	bystander := MustLogin(t, l.Transaction())
	for _, steps := range [][]string{
		{"LISTEN a"},
		{"LISTEN a", "LISTEN a"},
		{`LISTEN "A b"; LISTEN C`},
		{"BEGIN", "LISTEN a", "COMMIT"},
		{"BEGIN", "LISTEN a", "ROLLBACK"},
		{"BEGIN; LISTEN a; COMMIT; BEGIN; LISTEN b; ROLLBACK"},
		{"BEGIN", "SAVEPOINT s", "LISTEN a", "ROLLBACK TO s", "LISTEN b", "COMMIT"},
		{"LISTEN a; SELECT 1/0"},
		{"BEGIN", "LISTEN a", "SELECT 1/0", "COMMIT"},
		{"BEGIN", "LISTEN a", "NOTIFY a, 'own'", "COMMIT"},
		{"LISTEN a", "BEGIN; LISTEN a; NOTIFY a, 'once'; COMMIT"},
		{"LISTEN a", "LISTEN b", "UNLISTEN a"},
		{"LISTEN a; LISTEN b", "/* */ unlisten A; SELECT 1"},
		{"LISTEN a", "LISTEN b", "UNLISTEN *"},
		{"LISTEN a", "LISTEN b", "DISCARD ALL"},
		{"LISTEN a", "BEGIN", "UNLISTEN a", "COMMIT"},
		{"LISTEN a", "BEGIN", "UNLISTEN a", "ROLLBACK"},
		{"LISTEN a", "UNLISTEN a; SELECT 1/0"},
		{"LISTEN a", "SELECT 1/0; UNLISTEN a", "LISTEN b", "UNLISTEN b"},
		{"LISTEN a", "LISTEN b", "BEGIN; UNLISTEN *; LISTEN b; LISTEN C; COMMIT"},
		{"LISTEN a", "BEGIN; LISTEN b; UNLISTEN b; UNLISTEN a; LISTEN a; COMMIT"},
		{"LISTEN a", "PREPARE TRANSACTION 'x'", "DO $$BEGIN RAISE NOTICE 'x'; END$$"},
		{"parse l LISTEN a", "parse u UNLISTEN a", "run l", "run u", "run l", "run u"},
		{"parse l LISTEN a", "parse u UNLISTEN a", "run l", "run l"},
		{"parse  LISTEN a", "run ", "run ", "parse  UNLISTEN a", "run ", "run "},
	} {
		var got [2]string
		for i, at := range []Place{l.Direct(), l.Transaction()} {
			var err error
			got[i], err = listensTo(l, at, steps)
			Must(t, err)
		}
		// One's own notification comes behind the answer, if the channel was listened to before.
		got[0] = strings.Replace(got[0], "A[a|once] Z[I]", "Z[I] A[a|once]", 1)
		Check(t, strings.Join(steps, ", "), got[1], nil, got[0])
		left, err := bystander.Query("SELECT count(*) FROM pg_listening_channels()")
		Check(t, "channels that the next client finds", left, err, "0")
	}
}

// Many listeners on few server connections, each to channels of its own and to a common one, while notifications come without a
// pause: from the answer to its LISTEN on each hears all of its own, once and in order, and nothing else.
func TestListenMany(t *testing.T) {
	t.Parallel()
	const clients, each = 40, 25
	l := NewLab(t, "18", "default_pool_size = 4")
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	storm := make(chan error, 1)
	go func() { storm <- notifyStorm(ctx, l, "common") }()
	var ready sync.WaitGroup
	ready.Add(clients)
	done := make(chan error, 1)
	go func() {
		done <- Together(clients, func(i int) error {
			own, err := listenMany(ctx, l, i, each, ready.Done)
			if err == nil && own != 10*each {
				err = fmt.Errorf("%d of its own notifications", own)
			}
			return err
		})
	}()
	ready.Wait()
	if n := l.Backends("application_name = 'fencepost channels'"); n != 1 {
		t.Errorf("%d connections listen", n)
	}
	if n := l.Backends("usename = '" + AppUser + "'"); n > 5 {
		t.Errorf("%d server connections for a pool of 4", n)
	}
	conn := l.Admin()
	defer conn.Close(ctx)
	for n := range 10 {
		_, err := conn.Exec(ctx, fmt.Sprintf("SELECT pg_notify('own_' || c || '_' || n, '%d') FROM generate_series(0, %d) c, generate_series(0, %d) n", n, clients-1, each-1))
		Must(t, err)
	}
	l.SQL("NOTIFY common, 'end'")
	Should(t, <-done)
	stop()
	Should(t, <-storm)
}

// notifyStorm notifies a channel of 1, 2, 3 and so on.
func notifyStorm(ctx context.Context, l *Lab, channel string) error {
	conn, err := l.Node.Connect(ctx, l.DB)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	for n := 1; ctx.Err() == nil; n++ {
		if _, err := conn.Exec(ctx, fmt.Sprintf("NOTIFY %s, '%d'", channel, n)); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// listenMany is client i: it listens to common, then to each channels of its own, and counts what comes to these up to the end of common.
func listenMany(ctx context.Context, l *Lab, i, each int, ready func()) (own int, err error) {
	conn, err := l.Transaction().Pgx(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "LISTEN common"); err != nil {
		return 0, err
	}
	for n := range each {
		if _, err := conn.Exec(ctx, fmt.Sprintf("LISTEN own_%d_%d", i, n)); err != nil {
			return 0, err
		}
	}
	ready()
	for last := 0; ; {
		n, err := conn.WaitForNotification(ctx)
		switch {
		case err != nil:
			return own, err
		case n.Channel != "common":
			if !strings.HasPrefix(n.Channel, fmt.Sprintf("own_%d_", i)) || n.Payload != strconv.Itoa(own/each) {
				return own, fmt.Errorf("%s %s after %d of its own", n.Channel, n.Payload, own)
			}
			own++
		case n.Payload == "end":
			return own, nil
		default:
			number, err := strconv.Atoi(n.Payload)
			if err != nil || last != 0 && number != last+1 {
				return own, fmt.Errorf("%s after %d", n.Payload, last)
			}
			last = number
		}
	}
}

// listensTo runs statements and writes down the answers, and then what comes of a notification to each channel.
func listensTo(l *Lab, at Place, steps []string) (string, error) {
	c, err := at.Login()
	if err != nil {
		return "", err
	}
	defer c.Terminate()
	var trace []string
	for _, step := range append(steps, "LISTEN last") {
		answer, err := c.Exchange(1, listenStep(step)...)
		if err != nil {
			return "", fmt.Errorf("%s: %w", step, err)
		}
		if strings.Contains(step, "'once'") && !strings.Contains(answer, "A[") {
			// It takes the way of the connection that listens for all, which the next step might overtake.
			own, err := c.First("A")
			if err != nil {
				return "", fmt.Errorf("%s: %w", step, err)
			}
			answer += " " + own
		}
		trace = append(trace, answer)
	}
	l.SQL("NOTIFY a, '1'", `NOTIFY "A b"`, "NOTIFY b", "NOTIFY c", "NOTIFY a, '2'", "NOTIFY last")
	heard, err := c.Until(func(m soakraw.Message) bool {
		return m.Type == wire.MsgNotificationResponse && strings.HasPrefix(string(m.Body[4:]), "last\x00")
	})
	return strings.Join(append(trace, heard), " "), err
}

// listenStep is a Query, or "parse NAME SQL" or "run NAME" of a prepared statement.
func listenStep(step string) []pgproto3.FrontendMessage {
	words := strings.SplitN(step, " ", 3)
	switch words[0] {
	case "parse":
		return []pgproto3.FrontendMessage{&pgproto3.Parse{Name: words[1], Query: words[2]}, &pgproto3.Sync{}}
	case "run":
		return []pgproto3.FrontendMessage{&pgproto3.Bind{PreparedStatement: words[1]}, &pgproto3.Execute{}, &pgproto3.Sync{}}
	}
	return []pgproto3.FrontendMessage{&pgproto3.Query{String: step}}
}
