package main

import (
	"context"
	"fmt"
	"time"

	"fencepost/soak/rig/figures"
)

// sample is one measurement: one arm, one cell, one round.
type sample struct {
	cell
	Arm          string  `json:"arm"`
	Round        int     `json:"round"`    // from 0
	Position     int     `json:"position"` // in the order of its round, from 0
	Transactions int64   `json:"transactions"`
	TPS          float64 `json:"tps"`
	P50          float64 `json:"p50_ms"`
	P99          float64 `json:"p99_ms"`
	CPU          float64 `json:"cpu_us_per_tx"`        // of the pooler; 0 for direct
	ServerCPU    float64 `json:"server_cpu_us_per_tx"` // 0 for direct, whose server processes start and end with the load
	User         float64 `json:"user_us_per_tx"`
	System       float64 `json:"system_us_per_tx"`
	Switches     float64 `json:"context_switches_per_tx"`
	EndedThreads int     `json:"ended_threads,omitempty"`    // then Switches is a lower bound
	Busy         float64 `json:"machine_busy"`               // share of the machine's CPU time in use
	Steal        float64 `json:"machine_steal"`              // share that the hypervisor gave to others
	Servers      int     `json:"server_processes,omitempty"` // in bursts and skew
	Spread       float64 `json:"most_to_least_served,omitempty"`
	OnStandbys   float64 `json:"percent_of_reads_on_standbys,omitempty"`
	Error        string  `json:"error,omitempty"` // then the figures are void
}

// measure runs one load against p.
func (l *lab) measure(ctx context.Context, p *pooler, c cell) (sample, error) {
	s := sample{cell: c, Arm: p.arm}
	ld := load{cell: c, addr: p.addr, dir: p.dir, database: p.database, seconds: l.opts.secondsOf(c.part()), threads: l.opts.threads, sampling: l.opts.sampling}
	servers := l.cluster
	if p.world.watched() {
		servers = l.watched
	}
	readsBefore, err := p.countReads(ctx)
	if err != nil {
		return s, err
	}
	machine, serverBefore := readMachineTime(), serverTime(servers)
	var before, after usage
	var line *cpuLine
	if p.proc != nil {
		if before, err = readUsage(p.proc.PID()); err != nil {
			return s, p.proc.Failed(err)
		}
		line = followCPU(p.proc.PID())
	}
	res, loadErr := l.runLoad(ctx, ld)
	if line != nil {
		line.finish()
		if after, err = readUsage(p.proc.PID()); err != nil {
			return s, p.proc.Failed(err)
		}
	}
	if loadErr != nil {
		return s, loadErr
	}
	reads, err := p.countReads(ctx)
	if err != nil {
		return s, err
	}
	s.OnStandbys = 100 * (reads.onStandbys - readsBefore.onStandbys) / max(1, reads.all-readsBefore.all)
	s.Busy, s.Steal = machine.sharesSince()
	s.Transactions, s.TPS, s.Servers, s.Spread = res.transactions, res.tps, res.servers, res.spread
	s.P50 = figures.Milliseconds(quantile(res.latencies, 0.5))
	s.P99 = figures.Milliseconds(quantile(res.latencies, 0.99))
	if line == nil {
		return s, nil
	}
	// The clients' logins lie before the first transaction and are not part of its price: the cell that reconnects
	// for every transaction tells theirs.
	tx := float64(res.transactions)
	s.CPU = microseconds(line.between(res.first, res.last)) / tx
	s.ServerCPU = microseconds(serverTime(servers)-serverBefore) / tx
	if s.CPU <= 0 {
		return s, fmt.Errorf("%s used no CPU time while %d transactions ran", p.arm, res.transactions)
	}
	user, system := float64(after.user-before.user), float64(after.system-before.system)
	if user+system > 0 {
		s.User = s.CPU * user / (user + system)
		s.System = s.CPU - s.User
	}
	switches, ended := after.switchesSince(before)
	s.Switches, s.EndedThreads = float64(switches)/tx, ended
	return s, nil
}

// readCount is what Fencepost says of the reads so far.
type readCount struct{ all, onStandbys float64 }

// countReads is zero for an arm that has no reads on standbys.
func (p *pooler) countReads(ctx context.Context) (readCount, error) {
	if p.arm != armFresh {
		return readCount{}, nil
	}
	m, err := p.fencepost.Metrics(ctx)
	standbys := m.Sum("fencepost_pool_standby_reads_total")
	return readCount{standbys + m.Sum("fencepost_pool_primary_reads_total"), standbys}, err
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
