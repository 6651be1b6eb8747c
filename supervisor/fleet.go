package supervisor

import (
	"fmt"
	"os"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/admin/selfcheck"
	"fencepost/cluster"
	"fencepost/internal/config"
)

// fleetConfig is the section [fleet] as package cluster takes it.
func (s *Fencepost) fleetConfig(f *config.Fleet, process *config.Fencepost) (cluster.Config, error) {
	member := f.Member
	if member == "" {
		name, err := os.Hostname()
		if err != nil {
			return cluster.Config{}, fmt.Errorf("fleet.member is not set, and this machine has no name: %w", err)
		}
		member = name
	}
	bind, err := fleetBindAddress(f)
	if err != nil {
		return cluster.Config{}, fmt.Errorf("fleet.bind: %w", err)
	}
	advertise := fleetAdvertiseAddress(f, bind)
	c := cluster.Config{Name: f.Name, Member: member, PeerID: uint32(process.PeerID), Version: s.version, AdminAddr: process.AdminHTTP, Bind: bind, Advertise: advertise,
		Join: f.Join, Keys: f.EncryptionKeys(), JoinWait: f.JoinWait, Size: f.Size, Isolated: f.Isolated, Orders: &s.orders, Log: s.log}
	c.ServerLimit, c.Pools = f.MaxServerConnections, fleetPoolLimiter{s.budgets}
	c.Boot = cluster.NewBoot()
	if c.PeerID == 0 {
		c.PeerID = cluster.RandomPeerID()
		c.Renumbered = func(peerID uint32) { s.tree.frontendDeps.PeerID.Store(peerID) }
	}
	return c, c.Check()
}

func hasUnmonitoredHosts(cfg *config.Config) bool {
	for _, section := range cfg.Shards {
		if !section.IsMonitored() {
			return true
		}
	}
	return false
}

// spawnFleet starts the fleet's actor, if there is a fleet: before the shards, which ask it.
func (t *tree) spawnFleet(ctx actor.Context, cfg *config.Config) error {
	if cfg.Fleet == nil {
		return nil
	}
	if cfg.Fleet.MaxServerConnections > 0 {
		t.s.budgets.SetFleetLimits(nil, 0) // A client may arrive before the actor has taken its first step.
	}
	var err error
	if t.fleet, err = ctx.SpawnNamed(cluster.Props(t.s.sockets.fleet), fleetName); err != nil {
		return fmt.Errorf("fleet: %w", err)
	}
	ctx.Send(t.fleet, settingsToCompare(cfg))
	return nil
}

const fleetName = "fleet"

// tellFleet tells the fleet how busy this member is and what is wrong with it, until the process ends. One timer serves both, so that
// an idle process wakes up only once.
func (s *Fencepost) tellFleet() {
	rounds := selfcheck.New(s)
	every := time.NewTicker(selfcheck.TickInterval)
	defer every.Stop()
	for {
		select {
		case <-s.stopped:
			return
		case <-every.C:
			s.system.Root.Send(s.Fleet(), &cluster.SetLoad{Clients: uint32(s.clients.Load()), Servers: uint32(s.budgets.TotalUsed())})
			rounds.Tick()
		}
	}
}

// Fleet implements admin.ProcessControl: the fleet's actor, nil without a fleet.
func (s *Fencepost) Fleet() *actor.PID { return s.tree.fleet }

func settingsToCompare(cfg *config.Config) *cluster.SetSettings {
	return &cluster.SetSettings{Alike: cfg.FleetComparedSettings()}
}

// describeFleet needs a fleet. The description is empty if the fleet's actor does not answer within stopLimit.
func (s *Fencepost) describeFleet() cluster.Description {
	reply := make(chan *cluster.Description, 1)
	s.system.Root.Send(s.Fleet(), &cluster.Describe{Reply: reply})
	select {
	case fleet := <-reply:
		return *fleet
	case <-time.After(stopLimit):
		return cluster.Description{}
	}
}

// reloadFleet applies what a reload may change of the fleet.
func (s *Fencepost) reloadFleet(cfg *config.Config) {
	if s.tree.fleet == nil || cfg.Fleet == nil {
		return
	}
	f := cfg.Fleet
	s.system.Root.Send(s.tree.fleet, &cluster.Configure{Join: f.Join, Keys: f.EncryptionKeys(), Size: f.Size, Isolated: f.Isolated,
		ServerLimit: f.MaxServerConnections, HasUnmonitoredHosts: hasUnmonitoredHosts(cfg)})
	s.system.Root.Send(s.tree.fleet, settingsToCompare(cfg))
}

// leaveFleet says goodbye to the other members and waits until it is said.
func (s *Fencepost) leaveFleet() {
	if s.tree.fleet == nil {
		return
	}
	s.system.Root.Send(s.tree.fleet, &cluster.Close{})
	for end := time.Now().Add(stopLimit); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if _, alive := s.system.ProcessRegistry.GetLocal(s.tree.fleet.Id); !alive {
			return
		}
	}
	s.log.Warn().Msg("did not leave the fleet in time")
}

// attachFleet says who serves what comes from other members.
func (t *tree) attachFleet(ctx actor.Context) {
	if t.fleet != nil {
		ctx.Send(t.fleet, &cluster.Attach{Cancels: t.cancel, Operations: t.admin})
	}
}

// inFleet passes a cancel on to a member of the fleet, and returns false if there is no fleet.
func (s *Fencepost) inFleet(cancel *cluster.CancelFor) bool {
	if s.tree.fleet == nil {
		return false
	}
	s.system.Root.Send(s.tree.fleet, cancel)
	return true
}
