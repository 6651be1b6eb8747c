package world

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"

	"fencepost/soak/rig/pgcluster"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/try"
)

// Server is one of the cluster's servers, whatever its role.
type Server struct {
	Name      string          // as cluster_name on the server
	RelayAddr string          // host:port that clients use, the same for the whole run
	Node      *pgcluster.Node // the server itself

	clients *relay.Relay   // at RelayAddr
	peers   *relay.Relay   // that the server's standbys use
	relays  []*relay.Relay // both
	ports   []io.Closer
	cutOff  atomic.Bool
}

// front puts the relays before a server that is about to be started. It returns the address for the server's standbys.
func (w *World) front(n *pgcluster.Node) (string, error) {
	s := &Server{Name: n.Name, Node: n}
	for range 2 {
		port, held, err := pgcluster.ReservePort()
		if err != nil {
			return "", errors.Join(err, s.close())
		}
		s.ports = append(s.ports, held)
		s.relays = append(s.relays, relay.At(net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), n.Addr()))
	}
	s.clients, s.peers = s.relays[0], s.relays[1]
	s.RelayAddr = s.clients.Addr()
	w.servers = append(w.servers, s)
	return s.peers.Addr(), nil
}

func (s *Server) close() error {
	var err error
	for _, r := range s.relays {
		r.Close()
	}
	for _, p := range s.ports {
		err = errors.Join(err, p.Close())
	}
	s.ports = nil
	return err
}

// stop stops the server in order and lets its relays refuse.
func (s *Server) stop(ctx context.Context) error {
	err := s.Node.Stop(ctx, pgcluster.Fast)
	s.down()
	return err
}

// kill kills every process of the server.
func (s *Server) kill() error {
	err := s.Node.Kill()
	s.down()
	return err
}

// killBackend kills the server process of a connection that it opens for the purpose.
func (s *Server) killBackend(ctx context.Context) error {
	conn, err := s.Node.Connect(ctx, "postgres")
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return syscall.Kill(int(conn.PgConn().PID()), syscall.SIGKILL)
}

// awaitRecovery waits until the postmaster alone is left of the processes from before a crash, and takes connections again.
func (s *Server) awaitRecovery(ctx context.Context, before []int) error {
	return poll.Until(ctx, pollEvery, func() (bool, error) {
		return len(pgcluster.Alive(before)) == 1 && s.Node.Exec(ctx, "SELECT") == nil, nil
	})
}

// startWithHistoryOf starts a standby with the timeline history files of a dead server, as it would get them from a WAL archive. Otherwise
// its promotion would take the number of that server's timeline again.
func (s *Server) startWithHistoryOf(ctx context.Context, dead *Server) (err error) {
	defer try.Catch(&err)
	for _, file := range try.Get(filepath.Glob(filepath.Join(dead.Node.DataDir, "pg_wal", "*.history"))) {
		copied := filepath.Join(s.Node.DataDir, "pg_wal", filepath.Base(file))
		try.To(os.WriteFile(copied, try.Get(os.ReadFile(file)), 0o644))
	}
	return s.Node.Start(ctx)
}

func (s *Server) down() {
	for _, r := range s.relays {
		r.Down()
	}
}

// cut takes the network around the server down.
func (s *Server) cut() error {
	s.cutOff.Store(true)
	return errors.Join(s.clients.Cut(), s.peers.Cut())
}

// heal takes it up again.
func (s *Server) heal() {
	for _, r := range s.relays {
		r.Heal()
	}
	s.cutOff.Store(false)
}

// received is how much of the WAL a standby has on disk, as a number that grows.
func (s *Server) received(ctx context.Context) (lsn int64, err error) {
	err = s.Node.QueryRow(ctx, `SELECT (greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0'::pg_lsn)::bigint`, &lsn)
	return lsn, err
}

// readOnly sets the server's own default and waits until new transactions have it.
func (s *Server) readOnly(ctx context.Context, on bool) error {
	want := map[bool]string{true: "on", false: "off"}[on]
	if err := s.Node.Configure(map[string]string{"default_transaction_read_only": want}); err != nil {
		return err
	}
	err := poll.Until(ctx, pollEvery, func() (bool, error) {
		var got string
		err := s.Node.QueryRow(ctx, "SHOW default_transaction_read_only", &got)
		return got == want, err
	})
	if err != nil {
		return fmt.Errorf("%s: default_transaction_read_only = %s: %w", s.Name, want, err)
	}
	return nil
}
