package supervisor

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard"
	"fencepost/internal/config"
	"fencepost/internal/loglimit"
	"fencepost/internal/tlsconf"
)

// applyClientTLS takes new settings for TLS with clients. It goes by the open sockets and not by listen_addr, which may have host names, may
// wait for a restart, and does not describe the sockets of systemd.
func (s *Fencepost) applyClientTLS(f *config.Fencepost) error {
	if f.AllowsSelfSigned() && slices.ContainsFunc(s.sockets.tcp, isBeyondLoopback) {
		return s.clientTLS.Apply(tlsconf.Settings{Mode: tlsconf.Allow, IsSelfSigned: true})
	}
	return s.clientTLS.Apply(f.ClientTLS())
}

func isBeyondLoopback(ln net.Listener) bool {
	addr, isTCP := ln.Addr().(*net.TCPAddr)
	return isTCP && !addr.IP.IsLoopback()
}

// serverTLS is how connections to the servers of each shard, and to peers, are secured. Any goroutine.
type serverTLS struct {
	mu     sync.Mutex // guards what follows
	shards map[string]*tlsconf.Keeper
	peers  map[int]*tlsconf.Keeper
}

// of returns a shard's Keeper under the latest settings. An unknown shard gets a Keeper that refuses, because nil would mean plain text.
// Code that may outlive its settings uses routeCache.tlsKeepers instead.
func (s *serverTLS) of(shard string) *tlsconf.Keeper {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.shards[shard], &tlsconf.Keeper{})
}

// ofPeers returns a map that the caller must not change.
func (s *serverTLS) ofPeers() map[int]*tlsconf.Keeper {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peers
}

func (s *serverTLS) all() map[string]*tlsconf.Keeper {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.shards)
}

// shardKeepers returns a Keeper for each of the shards, and reuses the Keepers of running shards. A new shard under an old name gets a new
// Keeper, because logins under the old settings still connect to the old servers, and must not take the TLS settings of the new ones.
func (s *Fencepost) shardKeepers(shards map[string]*shard.Shard) map[string]*tlsconf.Keeper {
	running, keepers := s.serverTLS.all(), map[string]*tlsconf.Keeper{}
	for name, handle := range shards {
		if k := running[name]; k != nil && handle == s.shards[name] {
			keepers[name] = k
		} else {
			keepers[name] = newServerKeeper(s.log.With().Str("shard", name).Logger())
		}
	}
	return keepers
}

// apply takes new settings. keepers has a Keeper for each of their shards, and must not change afterwards.
func (s *serverTLS) apply(cfg *config.Config, keepers map[string]*tlsconf.Keeper, log zerolog.Logger) {
	for name, section := range cfg.Shards {
		if err := cfg.ApplyServerTLS(keepers[name], section); err != nil { // the settings were right a moment ago: logins fail until it is taken
			log.Error().Err(err).Str("shard", name).Msg("server_tls")
		}
	}
	peers := map[int]*tlsconf.Keeper{}
	for id, peer := range cfg.Peers {
		peers[id] = cmp.Or(s.ofPeers()[id], newServerKeeper(log.With().Int("peer_id", id).Logger()))
		if err := peers[id].Apply(cfg.PeerTLS(peer)); err != nil {
			log.Error().Err(err).Int("peer_id", id).Msg("server_tls")
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shards, s.peers = keepers, peers
}

// newServerKeeper makes a Keeper that warns when a failed handshake leads to a connection in plain text.
func newServerKeeper(log zerolog.Logger) *tlsconf.Keeper {
	var line loglimit.SyncLimiter
	return &tlsconf.Keeper{Make: tlsconf.Settings.ForServers, FellBack: func(err error) {
		if count, due := line.ShouldLog(time.Now()); due {
			log.Warn().Int("count", count).Err(err).Msg("TLS with a server failed, so the connection is not encrypted")
		}
	}}
}

// certificateInterval is how often the files of certificates are read, to see whether they have changed.
const certificateInterval = 5 * time.Second

// watchCertificates takes new certificates when their files change. A goroutine; it ends with the process.
func watchCertificates(s *Fencepost) {
	look := time.NewTicker(certificateInterval)
	defer look.Stop()
	for {
		select {
		case <-s.stopped:
			return
		case <-look.C:
		}
		s.eachKeeper(s.refreshTLS)
	}
}

// eachKeeper visits every holder of TLS files, with the prefix of its settings and the name of its peers.
func (s *Fencepost) eachKeeper(visit func(k *tlsconf.Keeper, prefix, with string)) {
	visit(&s.clientTLS, "client_tls_", "clients")
	for name, k := range s.serverTLS.all() {
		visit(k, "server_tls_", "servers of "+name)
		for host, own := range k.Hosts() {
			visit(own, "server_tls_", host.Name+" of "+name)
		}
	}
	for id, k := range s.serverTLS.ofPeers() {
		visit(k, "server_tls_", "peer "+strconv.Itoa(id))
	}
}

func (s *Fencepost) refreshTLS(k *tlsconf.Keeper, prefix, with string) {
	switch changed, err := k.Refresh(); {
	case err != nil:
		s.log.Error().Str("with", with).Str("cause", prefix+err.Error()).Msg("a changed TLS file cannot be used, what it held before stays in force")
	case changed:
		s.log.Info().Str("with", with).Msg("changed TLS files are in use for new connections")
	}
}
