package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// load is one start of pgbench.
type load struct {
	cell
	addr, dir string
	database  string
	seconds   int
	threads   int
	sampling  float64
}

// loadResult is what pgbench counted, and the latencies it logged.
type loadResult struct {
	transactions int64
	tps          float64
	first, last  time.Time       // begin of the first and end of the last transaction that was logged
	latencies    []time.Duration // ascending
	ends         []time.Time     // of the logged transactions, ascending
	servers      int             // see sample
	spread       float64
}

// runPgbench runs the cell's transactions until the time is over. It fails when pgbench reports any error.
func (l *lab) runPgbench(ctx context.Context, ld load) (res loadResult, err error) {
	defer try.Catch(&err)
	dir := try.Get(os.MkdirTemp(l.dir, "load-"))
	defer os.RemoveAll(dir)
	host, port, _ := strings.Cut(ld.addr, ":")
	if ld.Part == "unix" {
		host = ld.dir
	}
	args := []string{"-h", host, "-p", port, "-U", role, "--no-vacuum",
		"--protocol=" + ld.Mode, "--client=" + strconv.Itoa(ld.Clients), "--jobs=" + strconv.Itoa(min(ld.threads, ld.Clients)),
		"--time=" + strconv.Itoa(ld.seconds), "--log", "--log-prefix=" + filepath.Join(dir, "tx")}
	part := ld.part()
	if args = append(args, part.args...); part.script != "" {
		script := filepath.Join(dir, "script.sql")
		try.To(os.WriteFile(script, []byte(part.script), 0o644))
		args = append(args, "--file="+script, "--scale="+strconv.Itoa(l.opts.scale), "--define=fresh=1")
	} else if part.args == nil {
		args = append(args, "--select-only")
	}
	if part.rate > 0 {
		args = append(args, "--rate="+strconv.Itoa(part.rate))
	} else if ld.sampling < 1 {
		args = append(args, fmt.Sprintf("--sampling-rate=%g", ld.sampling))
	}
	if ld.Churn {
		args = append(args, "--connect")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Duration(ld.seconds)*time.Second+answerLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, l.opts.pgbench, append(args, ld.database)...)
	cmd.Env = l.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return loadResult{}, fmt.Errorf("pgbench: %w: %s", errors.Join(err, ctx.Err()), program.Tail(stderr.String(), 3))
	}
	res = try.Get(parsePgbench(stdout.String(), stderr.String()))
	err = res.readLogs(try.Get(filepath.Glob(filepath.Join(dir, "tx.*"))))
	return res, err
}

var (
	processedLine = regexp.MustCompile(`(?m)^number of transactions actually processed: (\d+)`)
	failedLine    = regexp.MustCompile(`(?m)^number of failed transactions: (\d+)`)
	tpsLine       = regexp.MustCompile(`(?m)^tps = ([\d.]+)`)
	trouble       = regexp.MustCompile(`(?m)^.*(error:|FATAL|aborted|fatal:).*$`)
)

// parsePgbench reads the summary. A run in which one client failed is no measurement.
func parsePgbench(stdout, stderr string) (loadResult, error) {
	var r loadResult
	if line := trouble.FindString(stderr); line != "" {
		return r, errors.New(line)
	}
	processed, tps := processedLine.FindStringSubmatch(stdout), tpsLine.FindStringSubmatch(stdout)
	if processed == nil || tps == nil {
		return r, fmt.Errorf("pgbench printed no result: %s", program.Tail(stdout+stderr, 3))
	}
	if f := failedLine.FindStringSubmatch(stdout); f != nil && f[1] != "0" {
		return r, fmt.Errorf("%s transactions failed", f[1])
	}
	r.transactions, _ = strconv.ParseInt(processed[1], 10, 64)
	r.tps, _ = strconv.ParseFloat(tps[1], 64)
	if r.transactions == 0 {
		return r, errors.New("pgbench processed no transaction")
	}
	return r, nil
}

// readLogs takes latencies and times from pgbench's transaction logs, whose lines are
// "client transaction latency_us script epoch_s us".
func (r *loadResult) readLogs(files []string) error {
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(b)) {
			var skip, took, seconds, micros int64
			if _, err := fmt.Sscanf(line, "%d %d %d %d %d %d", &skip, &skip, &took, &skip, &seconds, &micros); err != nil {
				return fmt.Errorf("pgbench's log has the line %q", line)
			}
			latency := time.Duration(took) * time.Microsecond
			end := time.Unix(seconds, micros*1000)
			if begin := end.Add(-latency); r.first.IsZero() || begin.Before(r.first) {
				r.first = begin
			}
			r.latencies, r.ends = append(r.latencies, latency), append(r.ends, end)
		}
	}
	if len(r.latencies) == 0 {
		return errors.New("pgbench logged no transaction: raise -sampling or -seconds")
	}
	slices.Sort(r.latencies)
	slices.SortFunc(r.ends, time.Time.Compare)
	r.last = r.ends[len(r.ends)-1]
	return nil
}

// endedBetween counts logged transactions that ended in [from, to): all of them where sampling is 1.
func (r *loadResult) endedBetween(from, to time.Time) int {
	at := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(r.ends, t, time.Time.Compare)
		return i
	}
	return at(to) - at(from)
}
