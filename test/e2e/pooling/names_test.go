package pooling

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
	. "fencepost/test/e2e"
	"fencepost/test/kit/fakedns"
)

const firstIP, secondIP = "127.0.1.1", "127.0.1.2"

// named is a pooler that runs from a pgbouncer.ini, whose server has a name and two addresses.
type named struct {
	*Bouncer
	dns           *fakedns.Server
	first, second *relay.Relay
}

// layNamed does not start the pooler. The name leads to both addresses.
func layNamed(t *testing.T, lines string) *named { return layHost(t, "db.test", lines) }

func layHost(t *testing.T, host, lines string, search ...string) *named {
	z := NewZone(t)
	n := &named{dns: z.NameServers(1, search...)[0]}
	n.dns.Answers(firstIP, secondIP)
	ini := strings.ReplaceAll(PlainINI, "$PG", fmt.Sprintf("host=%s port=%s dbname=$DB", host, z.Port))
	n.Bouncer = LayBouncer(t, BareLab(t), ini+lines)
	n.Zone = z
	n.first = relay.At(z.Addr(firstIP), n.Node.Addr())
	t.Cleanup(n.first.Close)
	n.second = relay.At(z.Addr(secondIP), n.Node.Addr())
	t.Cleanup(n.second.Close)
	Await(t, "the relays listen", func() bool { return n.first.Listens() && n.second.Listens() })
	return n
}

func TestAddressesOfANameTakeTurns(t *testing.T) {
	t.Parallel()
	n := layNamed(t, "")
	n.Start(nil)
	for range 6 {
		n.Holder()
	}
	if first, second := n.first.Open(), n.second.Open(); first == 0 || second == 0 {
		t.Errorf("the addresses have %d and %d connections", first, second)
	}
}

// Nobody waits for server_connect_timeout while another address of the name works.
func TestAddressOfANameDropsPackets(t *testing.T) {
	t.Parallel()
	n := layNamed(t, "server_connect_timeout = 3600\n")
	Must(t, n.first.Cut())
	n.Start(nil)
	for range 4 {
		n.Holder()
	}
}

// New server connections go to the last known addresses while DNS fails.
func TestPoolGrowsWhileDNSFails(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*fakedns.Server){
		"silence":      (*fakedns.Server).FallsSilent,
		"SERVFAIL":     func(s *fakedns.Server) { s.Fails(fakedns.ServerFailure) },
		"no such name": func(s *fakedns.Server) { s.Fails(fakedns.NoSuchName) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := layNamed(t, "dns_max_ttl = 3600\n")
			n.Start(nil)
			n.Holder()
			fail(n.dns)
			n.Holder()
			n.Holder()
		})
	}
}

// The bare form of a short name never exists. That counts only if the search domain says the same.
func TestShortNameWhileItsDomainFails(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*fakedns.Server){
		"silence":  (*fakedns.Server).FallsSilent,
		"SERVFAIL": func(s *fakedns.Server) { s.Fails(fakedns.ServerFailure) },
		"REFUSED":  func(s *fakedns.Server) { s.Fails(fakedns.QueryRefused) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := layHost(t, "db", "dns_max_ttl = 0\n", "elsewhere", "test")
			n.Start(nil)
			console := n.Client("user", "ops", "database", "pgbouncer")
			client := n.Client()
			fail(n.dns)
			poll.Stays(4*time.Second, func() bool { // A silent lookup takes 3 s.
				console.Does(t, "RECONNECT")
				client.Does(t, "SELECT 1")
				return true
			})

			n.dns.Fails(fakedns.NoSuchName)
			Await(t, "the last answer is dropped", func() bool {
				console.Does(t, "RECONNECT")
				Must(t, client.Send(Query("SELECT 1")))
				return strings.Contains(n.Log(), "no such host")
			})
		})
	}
}

// A connection whose login was under way when its address left DNS is replaced like the open ones.
func TestNameMovesDuringALogin(t *testing.T) {
	t.Parallel()
	n := layNamed(t, "dns_max_ttl = 1\nserver_connect_timeout = 3600\n")
	n.dns.Answers(firstIP)
	late := relay.Late{Min: 3 * time.Second, Max: 3 * time.Second}
	n.first.SetLate(late, relay.Late{})
	n.Start(nil)
	served := make(chan error, 1)
	go func() {
		served <- n.With(func(c *Raw) error {
			_, err := c.Query("SELECT 1")
			return err
		})
	}()
	Await(t, "the login has begun", func() bool { return n.first.Open() > 0 })
	n.dns.Answers(secondIP)
	console := n.Client("user", "ops", "database", "pgbouncer")
	Await(t, "the new address is known", func() bool {
		answer, err := console.Exchange(1, Query("SHOW DNS_HOSTS"))
		Must(t, err)
		return strings.Contains(answer, secondIP)
	})
	n.first.SetLate(relay.Late{}, relay.Late{})
	Must(t, <-served)
	Await(t, "the old address has no connection", func() bool { return n.first.Open() == 0 })
}
