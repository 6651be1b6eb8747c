package main

import (
	"context"
	"maps"
	"strings"
	"time"

	"fencepost/soak/bench/beside"
	"fencepost/soak/rig/pgbouncer"
	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// side is a server with its poolers and their clients.
type side struct {
	server   *pgcluster.Cluster
	members  fleet
	bouncers []*program.Process
	addrs    []string
	load     *randomLoad
}

// startServer turns autovacuum off, because its work would hide a part of the difference between the poolers.
func startServer(ctx context.Context, l *beside.Lab, logStatement string) *pgcluster.Cluster {
	return try.Get(pgcluster.Start(ctx, pgcluster.Options{
		Version: l.Version, Auth: "scram-sha-256", Databases: []string{app}, Roles: []pgcluster.Role{{Name: app, Password: app}},
		Conf: map[string]string{"log_statement": logStatement, "log_connections": "on", "max_connections": "2000", "autovacuum": "off"},
	}))
}

// startFencepost adds the settings, which may be nil, to the section [fencepost] that init writes.
func (s *side) startFencepost(ctx context.Context, l *beside.Lab, binary string, members int, settings product.Section) {
	s.members = layFleet(ctx, l, binary, s.server, members, func(all product.Settings) { maps.Copy(all["fencepost"], settings) })
	try.To(product.StartAll(ctx, s.members))
	for _, m := range s.members {
		s.addrs = append(s.addrs, m.Addr)
	}
}

func (s *side) startPgBouncers(ctx context.Context, l *beside.Lab, count int) {
	for range count {
		addr, process := l.StartPgBouncer(ctx, pgbouncer.Config{Server: s.server.Primary().Addr(), Database: "*", User: app, Password: app,
			More: "pool_mode = transaction\nmax_client_conn = 1000\n"})
		s.bouncers = append(s.bouncers, process)
		s.addrs = append(s.addrs, addr)
	}
}

// stop ends the clients and the poolers, but not the server. It ends the scene if a statement has failed.
func (s *side) stop() {
	defer s.members.kill()
	for _, process := range s.bouncers {
		defer process.Kill() //nolint:errcheck // How it ends is not measured.
	}
	if s.load != nil {
		s.load.stop()
	}
}

// reading has the counters of a side at one moment.
type reading struct {
	at       time.Time
	logBytes int
	cpu      time.Duration
	sent     int64
}

func (s *side) read() reading {
	server := s.server.Primary()
	return reading{at: time.Now(), logBytes: len(server.Log()), sent: s.load.sent.Load(), cpu: server.CPUTime()}
}

// cost is what a server has paid for the load and the poolers.
type cost struct {
	addedTo100, loginsAMinute, percentOfCore float64
}

func (s *side) costSince(earlier reading) cost {
	now := s.read()
	logged := s.server.Primary().Log()[earlier.logBytes:now.logBytes]
	statements := strings.Count(logged, "LOG:  statement: ") + strings.Count(logged, "LOG:  execute ")
	logins := strings.Count(logged, "LOG:  connection authorized: ")
	sent, period := float64(now.sent-earlier.sent), now.at.Sub(earlier.at)
	return cost{
		addedTo100:    100 * (float64(statements) - sent) / sent,
		loginsAMinute: float64(logins) / period.Minutes(),
		percentOfCore: 100 * (now.cpu - earlier.cpu).Seconds() / period.Seconds(),
	}
}
