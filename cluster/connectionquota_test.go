package cluster

import (
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/cluster/connquota"
	"fencepost/cluster/evidence"
)

const (
	fleetLimit = 60
	appetite   = 100
)

// eagerPools have as many connections as they want and may have, at each of their servers.
type eagerPools struct {
	mu      sync.Mutex
	servers int
	limits  connquota.ServerLimits
}

func serverName(i int) string { return fmt.Sprintf("10.0.0.1:%d", 5432+i) }

func (p *eagerPools) use(servers int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.servers = servers
}

func (p *eagerPools) LoadByServer() map[string]connquota.ServerLoad {
	p.mu.Lock()
	defer p.mu.Unlock()
	loads := map[string]connquota.ServerLoad{}
	for i := range p.servers {
		limit, ok := p.limits.ByServer[serverName(i)]
		if !ok {
			limit = p.limits.Default
		}
		loads[serverName(i)] = connquota.ServerLoad{Demand: appetite, Held: min(appetite, limit)}
	}
	return loads
}

func (p *eagerPools) SetLimits(limits connquota.ServerLimits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.limits = limits
}

func (p *eagerPools) ClearLimits() { p.SetLimits(connquota.ServerLimits{Default: appetite}) }

func (p *proxy) pools() *eagerPools { return p.cfg.Pools.(*eagerPools) }

func (p *proxy) reloadLimit(limit int) {
	p.send(&Configure{Join: p.cfg.Join, Keys: p.cfg.Keys, Size: p.cfg.Size, ServerLimit: limit})
}

// sharing is a fleet of three whose first member has all the load.
type sharing struct {
	t   *testing.T
	net *memnet
	all []*proxy
}

func inSharingFleet(t *testing.T, test func(*sharing)) {
	synctest.Test(t, func(t *testing.T) {
		s := &sharing{t: t, net: newMemnet(1)}
		s.all = memFleet(t, s.net, 3, func(_ int, c *Config) { c.Size, c.ServerLimit, c.Pools = 3, fleetLimit, &eagerPools{} })
		defer func() {
			closeAll(s.all)
			time.Sleep(time.Minute) // Streams and probes run out.
		}()
		s.all[0].pools().use(1)
		s.reaches(fleetLimit, 50, 0, 0)
		test(s)
	})
}

// reaches waits until the members have these connections to the first server. Their total must stay within most.
func (s *sharing) reaches(most int, want ...int) {
	s.t.Helper()
	eventually(s.t, 30*time.Second, fmt.Sprint("connections ", want), func() bool {
		synctest.Wait()
		var held []int
		total := 0
		for i, p := range s.all {
			held = append(held, p.pools().LoadByServer()[serverName(0)].Held)
			total += held[i]
		}
		if total > most {
			s.t.Fatalf("connections %v on the way to %v", held, want)
		}
		return slices.Equal(held, want)
	})
}

func TestSharesOfManyServers(t *testing.T) {
	inSharingFleet(t, func(s *sharing) {
		const servers = 500 // Their statement needs a stream.
		s.all[1].pools().use(servers)
		s.reaches(fleetLimit, 28, 27, 0)
		time.Sleep(2 * time.Second)
		rows := s.all[2].row("m1").Shares
		if len(rows) != servers || rows[1] != (ShareRow{serverName(1), appetite, 50}) {
			s.t.Errorf("%d rows: %v", len(rows), rows[:min(2, len(rows))])
		}
	})
}

func TestSharesFollowReloads(t *testing.T) {
	inSharingFleet(t, func(s *sharing) {
		reloadAll := func(limit int) {
			for _, p := range s.all {
				p.reloadLimit(limit)
			}
		}
		s.all[2].reloadLimit(0)
		s.reaches(fleetLimit, 35, 0, 0)
		s.all[2].reloadLimit(30)
		s.reaches(fleetLimit, 26, 0, 0)
		reloadAll(30)
		s.reaches(30, 26, 0, 0)
		reloadAll(0)
		s.reaches(appetite, appetite, 0, 0)
		time.Sleep(time.Second)
		reloadAll(fleetLimit)
		synctest.Wait()
		if held := s.all[0].pools().LoadByServer()[serverName(0)].Held; held < 20 {
			s.t.Errorf("the reload has left %d connections", held)
		}
		s.reaches(fleetLimit, 50, 0, 0)
	})
}

func TestSharesOfTwoRunsWithOneName(t *testing.T) {
	inSharingFleet(t, func(s *sharing) {
		cfg := s.all[0].cfg
		cfg.Boot, cfg.Orders, cfg.Pools = evidence.Boot{9}, nil, &eagerPools{servers: 1}
		cfg.Bind, cfg.Transport, cfg.Join = memAddr(3), s.net.transport(memAddr(3)), s.all[1].cfg.Join
		s.all = append(s.all, start(s.t, s.all[0].system, cfg))
		s.reaches(fleetLimit, 27, 0, 0, 27)

		s.all[0].pools().use(0)
		s.net.split(addrs(s.all[1:]), addrs(s.all[:1])) // It crashes.
		s.reaches(fleetLimit, 0, 0, 0, 50)
	})
}

func TestShareOfAMissingMember(t *testing.T) {
	inSharingFleet(t, func(s *sharing) {
		s.net.split(addrs(s.all[1:]), addrs(s.all[:1]))
		s.all[1].pools().use(1)
		s.reaches(fleetLimit, 20, 35, 0)
		time.Sleep(time.Minute)
		s.reaches(fleetLimit, 20, 35, 0)
		s.all[0].pools().use(0)
		s.all[2].send(&Dismiss{Member: "m0"})
		s.reaches(fleetLimit, 0, 53, 0)
	})
}

func TestNewMemberReplacesAMissingOne(t *testing.T) {
	inSharingFleet(t, func(s *sharing) {
		s.net.split(addrs(s.all[:2]), addrs(s.all[2:])) // It crashes.
		time.Sleep(time.Minute)
		s.reaches(fleetLimit, 35, 0, 0)

		cfg := s.all[1].cfg
		cfg.Member, cfg.PeerID = "successor", 9
		cfg.Boot, cfg.Orders, cfg.Pools = evidence.Boot{9}, nil, &eagerPools{}
		cfg.Bind, cfg.Transport = memAddr(3), s.net.transport(memAddr(3))
		s.all = append(s.all, start(s.t, s.all[0].system, cfg))
		s.net.split(addrs([]*proxy{s.all[0], s.all[1], s.all[3]}), addrs(s.all[2:3]))
		s.reaches(fleetLimit, 50, 0, 0, 0)
	})
}

// Whatever is read survives its encoding, and leaves a ledger between one connection and the limit.
func FuzzNote(f *testing.F) {
	note := connquota.Message{From: evidence.Boot{1}, To: evidence.Boot{2}, SentAt: 5, AckedSentAt: 1, ReportVersion: 3, WantsAnswer: true}
	f.Add(encodeQuotaMessage(note))
	note.Report = &connquota.ClaimReport{GroupDigest: 7, DefaultClaim: 20, ByServer: map[string]connquota.ServerClaim{serverName(0): {Demand: 9, Claim: 4}}}
	f.Add(encodeQuotaMessage(note))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, err := decodeQuotaMessage(b)
		if err != nil {
			return
		}
		again, err := decodeQuotaMessage(encodeQuotaMessage(n))
		if err != nil || !reflect.DeepEqual(n, again) {
			t.Fatalf("%+v became %+v: %v", n, again, err)
		}
		now := time.Unix(0, 0)
		ledger := connquota.NewAllocator(now.Add(-time.Minute), n.To)
		for range 5 {
			limits, _ := ledger.Rebalance(now, connquota.FleetState{MaxServerConnections: fleetLimit, Others: []connquota.Member{{Boot: n.From, CanAnswer: true}}}, nil)
			limits.ByServer["any other"] = limits.Default
			for server, limit := range limits.ByServer {
				if limit < 1 || limit > fleetLimit {
					t.Fatalf("%d connections to %q", limit, server)
				}
			}
			ledger.Receive(now, n)
			now = now.Add(time.Second)
		}
	})
}

func TestShareOfAMemberThatIsWrittenOff(t *testing.T) {
	const withItsShare, withoutItsShare = 53, 35
	t.Run("a crash closes its connections", func(t *testing.T) {
		inSharingFleet(t, func(s *sharing) {
			s.showMarks(s.all[:2])
			s.net.crash(s.all[2].cfg.Bind)
			s.all[0].misses(1)
			s.all[0].misses(0)
			s.reaches(fleetLimit, withItsShare, 0, 0)
		})
	})
	t.Run("a lost machine leaves them on the server", func(t *testing.T) {
		inSharingFleet(t, func(s *sharing) {
			s.showMarks(s.all)
			s.net.crash(s.all[2].cfg.Bind)
			time.Sleep(22 * time.Second)
			s.all[0].misses(1)
			s.showMarks(s.all[:2])
			s.all[0].misses(0)
			time.Sleep(15 * time.Minute)
			s.reaches(withoutItsShare, withoutItsShare, 0, 0)
			time.Sleep(time.Minute)
			s.reaches(fleetLimit, withItsShare, 0, 0)
		})
	})
	for _, keepsName := range []bool{true, false} {
		t.Run(fmt.Sprint("a successor takes the lost machine's share, same name: ", keepsName), func(t *testing.T) {
			inSharingFleet(t, func(s *sharing) {
				s.showMarks(s.all)
				s.net.crash(s.all[2].cfg.Bind)
				time.Sleep(22 * time.Second)
				s.showMarks(s.all[:2])
				s.all[0].misses(0)

				cfg := s.all[2].cfg
				if !keepsName {
					cfg.Member, cfg.PeerID = "successor", 9
				}
				cfg.Boot, cfg.Orders, cfg.Pools = evidence.Boot{9}, nil, &eagerPools{}
				cfg.Bind, cfg.Transport, cfg.Join = memAddr(3), s.net.transport(memAddr(3)), s.all[1].cfg.Join
				s.all = append(s.all, start(s.t, s.all[0].system, cfg))
				s.reaches(fleetLimit, 50, 0, 0, 0)
			})
		})
	}
}

// showMarks has the first two members see the marks of these.
func (s *sharing) showMarks(marked []*proxy) {
	for _, p := range s.all[:2] {
		p.seesMarks(marked...)
	}
}
