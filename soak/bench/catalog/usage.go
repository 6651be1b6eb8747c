package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/try"
)

// readerName is the application_name of the short connections on which Fencepost reads a catalog.
const readerName = "fencepost catalog"

// snapshot has the CPU clocks and counters at one moment.
type snapshot struct {
	at                   time.Time
	fencepost, pgbouncer time.Duration
	// living has the server's processes by their ID, and ended is the sum of those that are gone.
	living map[int]time.Duration
	ended  time.Duration
	// roles has the role of each client connection but the readers.
	roles           map[int]string
	logins, readers int
}

// cost is the CPU time of a pooler's own process, and that of the server's processes in its pools.
type cost struct{ process, pool time.Duration }

// usage is what was used between two snapshots.
type usage struct {
	elapsed              time.Duration
	fencepost, pgbouncer cost
	// reading is the server's time for reading catalogs, with the start and the end of those connections. The kernel keeps only one sum
	// for ended processes. So this includes connections of a pool that were closed, and poolLogins shows whether any were replaced.
	reading             time.Duration
	readers, poolLogins int
}

// checking is the server's time for Fencepost's checks and resets of sessions, given that both poolers had the same load.
func (u usage) checking() time.Duration { return u.fencepost.pool - u.pgbouncer.pool }

func (u usage) percentOfCore(d time.Duration) float64 { return 100 * d.Seconds() / u.elapsed.Seconds() }

func (l *lab) snapshot(ctx context.Context) snapshot {
	log := l.server.Log()
	s := snapshot{
		logins:  strings.Count(log, "connection authorized: user="+fencepostRole),
		readers: strings.Count(log, "application_name="+readerName),
		roles:   l.server.rolesByProcess(ctx),
	}
	s.living, s.ended = l.server.clocks()
	s.at = time.Now()
	s.fencepost = try.Get(pgcluster.CPUTime(l.fencepost.process.PID()))
	s.pgbouncer = try.Get(pgcluster.CPUTime(l.pgbouncer.process.PID()))
	return s
}

func (s *server) rolesByProcess(ctx context.Context) map[int]string {
	const query = `SELECT pid, usename FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename IS NOT NULL AND application_name <> $1`
	roles := map[int]string{}
	var pid int
	var role string
	rows := try.Get(s.admin.Query(ctx, query, readerName))
	defer rows.Close()
	try.Get(pgx.ForEachRow(rows, []any{&pid, &role}, func() error {
		roles[pid] = role
		return nil
	}))
	return roles
}

// clocks starts over if a process ends meanwhile, because its time would be counted twice or not at all.
func (s *server) clocks() (living map[int]time.Duration, ended time.Duration) {
	pids := s.Processes()
	for {
		ended = s.EndedCPUTime()
		living = map[int]time.Duration{}
		for _, pid := range pids {
			if used, err := pgcluster.CPUTime(pid); err == nil {
				living[pid] = used
			}
		}
		if s.EndedCPUTime() == ended {
			return living, ended
		}
	}
}

func (l *lab) usageSince(ctx context.Context, before snapshot) usage {
	after := l.snapshot(ctx)
	u := usage{
		elapsed:   after.at.Sub(before.at),
		fencepost: cost{process: after.fencepost - before.fencepost},
		pgbouncer: cost{process: after.pgbouncer - before.pgbouncer},
		reading:   after.ended - before.ended,
		readers:   after.readers - before.readers,
	}
	u.poolLogins = after.logins - before.logins - u.readers
	for pid, usedEarlier := range before.living {
		if _, isLiving := after.living[pid]; !isLiving {
			u.reading -= usedEarlier
		}
	}
	for pid, clock := range after.living {
		used := clock - before.living[pid]
		switch {
		case after.roles[pid] == fencepostRole:
			u.fencepost.pool += used
		case after.roles[pid] == pgbouncerRole:
			u.pgbouncer.pool += used
		case !slices.Contains(l.server.background, pid):
			u.reading += used
		}
	}
	return u
}
