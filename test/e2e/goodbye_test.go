package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	soakraw "fencepost/soak/raw"
	"fencepost/soak/rig/poll"
)

var goodbye = &pgproto3.Terminate{}

func newSaidLab(t *testing.T, lines ...string) *lab {
	t.Helper()
	l := newLab(t, "18", lines...)
	l.sql("CREATE TABLE said (n int)", "GRANT ALL ON said TO PUBLIC")
	return l
}

// holds waits until a query on the server itself has the wanted value.
func (l *lab) holds(t testing.TB, sql, want string) {
	t.Helper()
	var got string
	if err := poll.Eventually(func() (bool, error) { got = l.value(sql); return got == want, nil }); err != nil {
		t.Errorf("%s: %s, want %s", sql, got, want)
	}
}

const rowsSaid = "SELECT count(*)::text FROM said"

// A client that says Terminate and waits for the close gets what it has asked for and then the close, in every state of the protocol.
// What it has not confirmed is rolled back.
func TestTerminateInEveryState(t *testing.T) {
	t.Parallel()
	l := newSaidLab(t)
	insert, copyIn := run("INSERT INTO said VALUES (1)"), "COPY said FROM STDIN"
	describe := &pgproto3.Describe{ObjectType: 'S', Name: "s"}
	atEach(t, l, func(t *testing.T, at place) {
		for _, c := range []struct {
			name       string
			before     conversation
			last       []pgproto3.FrontendMessage
			want, rows string // want is how the answer begins
		}{
			{"prepared", conversation{{script(parse("s", "TABLE said"), describe, flush), "1 t T"}}, nil, "EOF", "0"},
			{"preparing", nil, script(parse("s", "TABLE said"), describe, flush), "1 t T EOF", "0"},
			{"executed", conversation{{script(insert, flush), "1 2 C[INSERT 0 1]"}}, nil, "EOF", "0"},
			{"executing", nil, script(insert, flush), "1 2 C[INSERT 0 1] EOF", "0"},
			{"not flushed", nil, script(insert), "", "0"},
			{"one batch confirmed", nil, script(insert, sync_, insert), "1 2 C[INSERT 0 1] Z[I]", "1"},
			{"committed without a Sync", nil, script(run("BEGIN"), insert, run("COMMIT")), "", "1"},
			{"failed", conversation{{script(insert, parse("", "SELEC")), "1 2 C[INSERT 0 1] E[42601]"}}, nil, "EOF", "0"},
			{"failing", nil, script(insert, parse("", "SELEC")), "1 2 C[INSERT 0 1] E[42601] EOF", "0"},
			{"suspended", conversation{{script(query("BEGIN"), insert, parse("", "VALUES (1), (2)"), bind("", ""), execute("", 1), flush),
				"C[BEGIN] Z[T] 1 2 C[INSERT 0 1] 1 2 D[1] s"}}, nil, "EOF", "0"},
			{"copying", conversation{{script(query(copyIn)), "G"}}, script(copyData("1\n")), "", "0"},
			{"about to copy", nil, script(query(copyIn), copyData("1\n")), "G", "0"},
			{"copied without a Sync", nil, script(run(copyIn), sync_, copyData("1\n"), &pgproto3.CopyDone{}), "1 2 G", "0"},
			{"a Sync inside COPY", conversation{{script(query(copyIn)), "G"}}, script(copyData("1\n"), sync_, &pgproto3.CopyDone{}), "C[COPY 1] Z[I] EOF", "1"},
		} {
			l.sql("TRUNCATE said")
			cl := mustLogin(t, at)
			must(t, cl.hold(c.before), c.name)
			got, err := cl.exchange(-1, append(c.last, goodbye)...)
			must(t, err, c.name)
			if !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: %s, want %s", c.name, got, c.want)
			}
			l.atRest()
			same(t, c.name+": rows", l.value(rowsSaid), c.rows)
		}
	})
	l.poolsAtRest()
}

// What was sent with a Terminate is carried out, although the client has closed its socket before there was a server connection for it.
func TestLastWordsOfAWaitingClient(t *testing.T) {
	t.Parallel()
	l := newSaidLab(t, "default_pool_size = 1")
	insert := "INSERT INTO said VALUES (1)"
	ways := []func(*raw) error{
		func(c *raw) error { return c.send(query(insert), goodbye) },
		func(c *raw) error {
			return c.send(script(parse("s", insert), bind("", "s"), execute("", 0), sync_, goodbye)...)
		},
		func(c *raw) error { return c.send(query("BEGIN"), query(insert), query("COMMIT"), goodbye) },
		func(c *raw) error { return c.send(query(insert+strings.Repeat(" ", 40<<10)), goodbye) },
		func(c *raw) error { // its last statement waits for the answer to the first
			return c.send(script(query("DEALLOCATE ALL"), parse("s", insert), bind("", "s"), execute("", 0), sync_, goodbye)...)
		},
	}
	for _, at := range []place{l.transaction(), l.session()} {
		l.sql("TRUNCATE said")
		holder := mustLogin(t, at)
		holder.says(t, "C[BEGIN] Z[T]", query("BEGIN"))
		for i, way := range ways {
			c := mustLogin(t, at, "application_name", fmt.Sprint("leaver ", i))
			must(t, way(c))
			c.Socket.Close()
		}
		late := mustLogin(t, at) // its Terminate is still in the socket when that is reset
		must(t, late.send(query(insert)))
		l.waiting(len(ways) + 1)
		must(t, late.send(goodbye))
		late.Reset()
		holder.close()
		l.holds(t, rowsSaid, fmt.Sprint(len(ways)+1))
		for i := range 20 { // they wait for their settings
			c := mustLogin(t, at, "application_name", fmt.Sprint("quick ", i))
			must(t, ways[i%len(ways)](c))
			c.Socket.Close()
		}
		l.holds(t, rowsSaid, fmt.Sprint(len(ways)+21))
		for i := range 5 { // they wait for their logins
			c := mustDial(t, at.addr)
			words, err := soakraw.Encode(query(insert), goodbye)
			must(t, err)
			must(t, c.write(append(startupPacket(pgproto3.ProtocolVersion30, "user", anyUser, "database", at.database, "work_mem", fmt.Sprint(1000+i)), words...)))
			c.Socket.Close()
		}
		l.holds(t, rowsSaid, fmt.Sprint(len(ways)+26))
		l.poolsAtRest()
	}
}

// node-postgres sends Terminate in place of the startup packet if it is ended while it connects, and dies of any answer.
func TestTerminateBeforeStartup(t *testing.T) {
	t.Parallel()
	l := newLab(t, "18")
	askTLS, bye := "\x00\x00\x00\x08\x04\xd2\x16\x2f", "X\x00\x00\x00\x04"
	for _, before := range []string{"nothing", "a request for TLS", "an answered request for TLS"} {
		c := mustDial(t, l.pooler.addr)
		send := bye
		switch before {
		case "a request for TLS":
			send = askTLS + bye
		case "an answered request for TLS":
			must(t, c.write([]byte(askTLS)))
			_, err := c.In.ReadByte()
			must(t, err)
		}
		must(t, c.write([]byte(send)))
		got, err := c.answers(1)
		check(t, "behind "+before, got, err, "EOF")
	}
}
