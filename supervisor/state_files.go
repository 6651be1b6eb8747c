package supervisor

import (
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"fencepost/actors/shard"
	"fencepost/actors/shard/statefile"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// This file gives the shards their default state files, at the start and at each reload (decision 0130).

// defaultStateFiles are the state files of the shards whose settings name none.
type defaultStateFiles struct {
	claimed atomic.Pointer[statefile.Defaults] // nil before the first claim
	// claimedFor is the request that claimed answers, or nil if the next reload should ask again. Fencepost.reloading guards it.
	claimedFor *statefile.Process
	// diskAnswered gets a value when a claim ends after its caller has stopped waiting.
	diskAnswered chan struct{}
}

func (d *defaultStateFiles) of(shard string) statefile.Default {
	if claimed := d.claimed.Load(); claimed != nil {
		return claimed.ByShard[shard]
	}
	return statefile.Default{}
}

// replace puts next, which may be nil, in the place of the claimed files.
func (d *defaultStateFiles) replace(next *statefile.Defaults) {
	if previous := d.claimed.Swap(next); previous != nil {
		previous.Release()
	}
}

// StateFile returns the path of a shard's state file, or "" if it has none.
func (s *Fencepost) StateFile(section *config.Shard) string {
	if section.UsesDefaultStateFile() {
		return s.stateFiles.of(section.Name).Path
	}
	return section.StateFile
}

// claimStateFiles finds the default state files for cfg. It waits for the disk for at most statefile.ReadTimeout. The caller must hold
// s.reloading, unless it is starting the process.
func (s *Fencepost) claimStateFiles(cfg *config.Config) {
	d, request := &s.stateFiles, s.stateFileRequest(cfg)
	if reflect.DeepEqual(d.claimedFor, &request) {
		return
	}
	d.claimedFor = nil
	result, gaveUp, panicked := make(chan *statefile.Defaults), make(chan struct{}), make(chan struct{})
	// A call to a disk that hangs cannot be interrupted, so this goroutine may last as long as the process.
	guard.Go(func(*guard.Panic) { close(panicked) }, func() {
		claimed := statefile.ClaimDefaults(request)
		select {
		case result <- claimed:
		case <-gaveUp:
			claimed.Release() // The settings may have changed meanwhile.
			select {
			case d.diskAnswered <- struct{}{}:
			default:
			}
		}
	})
	select {
	case claimed := <-result:
		s.logStateFiles(claimed)
		d.replace(claimed)
		if claimed.Problem == nil {
			d.claimedFor = &request
		}
	case <-panicked: // The panic has been logged. The shards keep the files that they have, and the next reload asks again.
	case <-time.After(statefile.ReadTimeout):
		close(gaveUp)
		s.log.Error().Msg("the directory for state files does not answer, so clients are served without it: " +
			"until it does, a primary on an older timeline than the last one would not be noticed")
	}
}

// claimStateFilesLate gives the running shards their files when a disk answers after all. It returns when the process has stopped.
func (s *Fencepost) claimStateFilesLate() {
	claim := func() {
		s.reloading.Lock()
		defer s.reloading.Unlock()
		s.claimStateFiles(s.Config())
		s.reshard(s.Config(), s.shards)
	}
	for {
		select {
		case <-s.stopped:
			return
		case <-s.stateFiles.diskAnswered:
			if !s.draining.Load() {
				claim()
			}
		}
	}
}

func (s *Fencepost) logStateFiles(claimed *statefile.Defaults) {
	for _, name := range slices.Sorted(maps.Keys(claimed.ByShard)) {
		if path := claimed.ByShard[name].Path; path != s.stateFiles.of(name).Path && path != "" {
			s.log.Info().Str("shard", name).Str("state_file", path).Msg("shard: state file chosen")
		}
	}
	if claimed.Problem != nil {
		s.log.Warn().Err(claimed.Problem).Str("hint", statefile.HintForDefaults).
			Msg("no lasting state file: Fencepost forgets failovers when it restarts, and may then write to an old primary")
	}
}

func (s *Fencepost) stateFileRequest(cfg *config.Config) statefile.Process {
	p := statefile.Process{Listeners: s.listenerNames(&cfg.Fencepost), Logfile: cfg.Fencepost.Logfile, IsOfURL: cfg.IsOfURL()}
	databases := databasesByShard(cfg)
	for _, name := range slices.Sorted(maps.Keys(cfg.Shards)) {
		if section := cfg.Shards[name]; section.UsesDefaultStateFile() {
			p.Shards = append(p.Shards, DescribeForStateFile(section, databases[name]))
		}
	}
	return p
}

// DescribeForStateFile returns the facts by which a shard's default state file is found.
func DescribeForStateFile(section *config.Shard, databases []string) statefile.Shard {
	servers := shardServerNames(section)
	for i, host := range section.Hosts {
		servers[i] = host.CanonicalAddr()
	}
	slices.Sort(servers)
	return statefile.Shard{Name: section.Name, Servers: servers, Databases: databases, WrittenHosts: section.Addrs()}
}

// listenerNames returns statefile.Process.Listeners. The Unix socket counts only without TCP, because processes that share a port often
// have different values of unix_socket_dir.
func (s *Fencepost) listenerNames(f *config.Fencepost) string {
	names := f.ListenAddresses()
	if s.parts.Inherited.Activated { // The settings do not say where systemd listens.
		names = nil
		for _, listener := range slices.Concat(s.sockets.tcp, s.sockets.unix) {
			names = append(names, listener.Addr().String())
		}
	}
	if len(names) == 0 {
		return f.UnixSocket()
	}
	slices.Sort(names)
	return strings.Join(names, ",")
}

// inheritFromStateFiles prepares a shard whose actor is about to start, and returns shard.ActorConfig.AcceptsNewCluster. What a reload or a
// process on the same port has passed on is more recent than any file, so such a shard takes nothing.
func (s *Fencepost) inheritFromStateFiles(cfg *config.Config, sh *shard.Shard, isAtStart bool) (acceptsNewCluster bool) {
	section := cfg.Shards[sh.Name]
	if !section.UsesDefaultStateFile() || sh.SharedRecord().Record.SystemID != 0 {
		return false
	}
	sh.InheritRecord(s.stateFiles.of(sh.Name).Inherited)
	return isAtStart && cfg.Fleet == nil && section.SystemIdentifier == 0 && hasOnlyLocalHosts(section)
}

// hasOnlyLocalHosts reports whether the shard lists hosts, and all of them are loopback addresses, localhost or Unix sockets. Other names do
// not count, whatever they resolve to today.
func hasOnlyLocalHosts(section *config.Shard) bool {
	isRemote := func(h config.Host) bool {
		name, _, err := net.SplitHostPort(h.CanonicalAddr())
		ip, _ := netip.ParseAddr(name) // It is zero for a name.
		isLocal := ip.IsLoopback() || name == "localhost" || strings.HasPrefix(name, "/")
		return err != nil || !isLocal
	}
	return len(section.Hosts) > 0 && !slices.ContainsFunc(section.Hosts, isRemote)
}
