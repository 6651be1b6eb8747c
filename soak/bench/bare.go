package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// This file runs the two programs of test/bare.

func isLimit(arm string) bool { return arm == armLimit || arm == armLimitCore }

// needsBare reports whether the run has an arm or a load for which test/bare must be built.
func (o options) needsBare() bool {
	for _, w := range o.worlds() {
		if w.saturates || o.serves(armLimit, w) || o.serves(armLimitCore, w) {
			return true
		}
	}
	return false
}

// startLimit starts the pooler that does nothing but pool.
func (l *lab) startLimit(p *pooler) (err error) {
	p.addr, _, err = pgcluster.FreeAddr()
	if err != nil {
		return err
	}
	server := fmt.Sprintf("postgres://%s@%s/%s", role, p.server, p.world.database())
	argv := l.cores.command(p.arm, l.bare, "pool", p.addr, server, strconv.Itoa(l.opts.pool))
	p.proc, err = program.Start(program.Command{Name: p.arm, Argv: argv, Env: l.env, Dir: p.dir, Log: filepath.Join(p.dir, "log")})
	return err
}

// saturator is a process that is both the clients and the server of a pooler.
type saturator struct {
	addr string // of its server
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Reader
}

// startSaturator starts one that keeps off the poolers' core. It ends with ctx, or at stop.
func (l *lab) startSaturator(ctx context.Context) (s *saturator, err error) {
	defer try.Catch(&err)
	s = &saturator{}
	s.addr, _, err = pgcluster.FreeAddr()
	try.To(err)
	s.cmd = exec.CommandContext(ctx, "taskset", "--cpu-list", l.cores.listOfOthers(), l.bare, "saturate", s.addr, l.cluster.Primary().Addr())
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	s.cmd.Stderr = os.Stderr
	s.in = try.Get(s.cmd.StdinPipe())
	s.out = bufio.NewReader(try.Get(s.cmd.StdoutPipe()))
	try.To(s.cmd.Start())
	if _, err := s.out.ReadString('\n'); err != nil {
		s.stop()
		return nil, fmt.Errorf("start the saturator: %w", err)
	}
	return s, nil
}

func (s *saturator) stop() {
	s.in.Close()
	_ = s.cmd.Wait() // It has printed its error, if any.
}

func (s *saturator) run(ld load) (res loadResult, err error) {
	defer try.Catch(&err)
	length := time.Duration(ld.seconds) * time.Second
	try.Get(fmt.Fprintln(s.in, ld.addr, role, ld.database, ld.Clients, int64(length)))
	line, err := s.out.ReadString('\n')
	if err != nil {
		return res, fmt.Errorf("the saturator has ended: %w", err)
	}
	var numbers []int64
	for field := range strings.FieldsSeq(line) {
		numbers = append(numbers, try.Get(strconv.ParseInt(field, 10, 64)))
	}
	res.transactions = numbers[0]
	res.first, res.last = time.Unix(0, numbers[1]), time.Unix(0, numbers[2])
	res.tps = float64(res.transactions) / length.Seconds()
	for _, latency := range numbers[3:] {
		res.latencies = append(res.latencies, time.Duration(latency))
	}
	return res, nil
}
