package supervisor

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"fencepost/actors/admin/orders"
	"fencepost/actors/shard"
	"fencepost/actors/shard/election"
	"fencepost/actors/shard/shardstate"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// Several processes can serve one port, such as a successor and a predecessor that lingers. They find each other by a Unix socket that each
// has next to the handover socket (offerPath): ".s.FENCE.<port>.<pid>-<random>". A connection carries one request and its response, as
// JSON. Decision 0025.

const (
	peerProcessTimeout      = 2 * time.Second // for another process to answer
	maxPeerMessageBytes     = 16 << 20        // of a request or a response
	memberSocketSuffix      = "-m"            // ends the socket's name for a fleet member
	takesOrdersSocketSuffix = "-o"            // ends it otherwise
	staleSocketAge          = time.Minute     // before its removal: the file exists a moment before it listens
)

// peerRequest is a request to another process on the port. It carries either a webhook notice for a shard, or an operation of the
// console. With neither, it asks for the receiver's records of its shards, and may carry the sender's. In every case, a receiver
// that is not a member of a fleet merges the field Orders into its own fleet orders.
type peerRequest struct {
	Shard        string                    `json:"shard,omitempty"`
	Notice       *shardstate.WebhookNotice `json:"notice,omitempty"`
	ShardRecords []shard.SharedRecord      `json:"knowledge,omitempty"`
	Operation    *peerOperation            `json:"operation,omitempty"`
	Orders       []byte                    `json:"orders,omitempty"` // as cluster.SharedOrders encodes them
}

// timeout returns how long the response may take. q may be nil.
func (q *peerRequest) timeout() time.Duration {
	if q != nil && q.Operation != nil {
		return q.Operation.Timeout
	}
	return peerProcessTimeout
}

// peerResponse is another process's response to a peerRequest. askAll fills in the unexported fields from the name of that process's
// socket.
type peerResponse struct {
	pid           int
	isFleetMember bool
	Refusal       string               `json:"refusal,omitempty"` // why the notice was refused, or the request has failed
	ShardRecords  []shard.SharedRecord `json:"knowledge,omitempty"`
	Orders        []byte               `json:"orders,omitempty"`
	Rows          [][]string           `json:"rows,omitempty"` // of an operation
	// AcceptsShardRecords is true in every response with ShardRecords. Version 0.7 takes a process without it for an older one.
	AcceptsShardRecords bool `json:"learns,omitempty"`
}

// peerProcesses finds and contacts the other processes that serve this process's port.
type peerProcesses struct {
	socketPrefix string            // begins their sockets' names; "" if they cannot be found
	listener     *net.UnixListener // nil if they cannot find this process
	// cancelListener receives the cancel requests that a successor passes back to this process. It is nil until there is a successor.
	cancelListener atomic.Pointer[net.UnixListener]
}

// discoverPeerProcesses opens the socket by which the other processes on the port find this process, and then fetches their shard records
// and fleet orders. Opening the socket first means that no webhook notice is missed. One that comes between the two steps arrives both
// through the socket and in the records.
func discoverPeerProcesses(s *Fencepost, cfg *config.Config) {
	f := &cfg.Fencepost
	if f.UnixSocketDir == "" || s.parts.Inherited.Activated || !knowsPeers {
		return
	}
	o := &s.peerProcesses
	o.socketPrefix = offerPath(f) + "."
	name := fmt.Sprintf("%s%d-%.4s", o.socketPrefix, os.Getpid(), rand.Text())
	if cfg.Fleet != nil {
		name += memberSocketSuffix
	} else {
		name += takesOrdersSocketSuffix
	}
	var err error
	o.listener, err = net.ListenUnix("unix", &net.UnixAddr{Name: name})
	if err != nil {
		s.log.Warn().Err(err).Msg("other processes on this port cannot find this one: unix_socket_dir must be writable, and its name short")
	}
	for _, a := range o.askAll(context.Background(), &peerRequest{}) {
		if a.Refusal != "" {
			s.log.Warn().Int("pid", a.pid).Str("reason", a.Refusal).Msg("another process on this port did not tell its notices")
		}
		s.seedShardsFromPeer(a)
		s.mergePeerOrders(a.Orders)
	}
}

// servePeerProcesses answers the requests of the other processes on the port, until the listener is closed.
func servePeerProcesses(s *Fencepost) {
	acceptEach(s.peerProcesses.listener, func(c *net.UnixConn) {
		if !sameUser(c) {
			_ = c.Close()
			return
		}
		guard.Go(guard.LogOnly, func() { handlePeerRequest(s, c) }) // A PAUSE takes long, and must not hold up a notice.
	})
}

func handlePeerRequest(s *Fencepost, c *net.UnixConn) {
	defer c.Close()
	var q peerRequest
	if c.SetDeadline(time.Now().Add(peerProcessTimeout)) != nil || json.NewDecoder(io.LimitReader(c, maxPeerMessageBytes)).Decode(&q) != nil {
		return // A peer that only checks whether this process is running sends no request.
	}
	_ = c.SetDeadline(time.Now().Add(q.timeout())) // The write reports a closed socket.
	s.mergePeerOrders(q.Orders)
	var a peerResponse
	switch {
	case q.Notice != nil:
		a.Refusal = applyForwardedNotice(s, q)
	case q.Operation != nil:
		a = s.performPeerOperation(q.Operation)
	default:
		s.mergePeerShardRecords(q.ShardRecords)
		a = buildStateResponse(s)
	}
	_ = json.NewEncoder(c).Encode(a) // If the write fails, the peer has given up and knows that it got no response.
}

func buildStateResponse(s *Fencepost) peerResponse {
	return peerResponse{ShardRecords: sharedRecordsOf(s.currentShards()), AcceptsShardRecords: true, Orders: s.encodeOrdersForPeers()}
}

// applyForwardedNotice passes a cluster manager's webhook report, which another process has forwarded, to the shard that it names. It
// returns the reason why the shard does not act on the report, or "" if the shard does, or if this process has no such shard.
func applyForwardedNotice(s *Fencepost, q peerRequest) string {
	section, pid := s.Config().Shards[q.Shard], s.tree.shardPID(q.Shard)
	switch {
	case section == nil || pid == nil:
		return ""
	case !section.IsMonitored():
		return "its shard does not track a primary"
	}
	reply := make(chan source.Receipt, 1)
	s.system.Root.Send(pid, &source.Named{Source: config.Webhook, Notice: election.NoticeFromRecord(q.Notice, time.Now()), Reply: reply})
	select {
	case r := <-reply:
		return r.Refusal()
	case <-time.After(peerProcessTimeout):
		return "its shard does not answer"
	}
}

// ContactPeerProcesses implements orders.Process.
func (o *peerProcesses) ContactPeerProcesses(ctx context.Context, name string, notice *shardstate.WebhookNotice) []orders.PeerProcess {
	var q *peerRequest
	if notice != nil {
		q = &peerRequest{Shard: name, Notice: notice}
	}
	return peerProcessesOf(o.askAll(ctx, q))
}

func peerProcessesOf(answers []*peerResponse) (all []orders.PeerProcess) {
	for _, a := range answers {
		all = append(all, orders.PeerProcess{PID: a.pid, Member: a.isFleetMember, RefusalReason: a.Refusal})
	}
	return all
}

// hasKnownSuffix reports whether a socket for requests belongs to a version that this one can share a port with.
func hasKnownSuffix(socket string) bool {
	return strings.HasSuffix(socket, memberSocketSuffix) || strings.HasSuffix(socket, takesOrdersSocketSuffix)
}

// askAll sends q to the other processes on the port concurrently, and waits for at most q.timeout(). It skips those of another system user.
// With a nil q it only finds out which processes exist. A process that may exist but cannot be reached is listed too, with a Refusal.
func (o *peerProcesses) askAll(ctx context.Context, q *peerRequest) (all []*peerResponse) {
	if o.socketPrefix == "" {
		return nil
	}
	names, err := socketsWithPrefix(o.socketPrefix)
	if err != nil {
		return []*peerResponse{{Refusal: "the search for it failed: " + err.Error()}}
	}
	ctx, cancel := context.WithTimeout(ctx, q.timeout())
	defer cancel()
	var talks guard.Group
	for _, name := range names {
		number, _, _ := strings.Cut(strings.TrimPrefix(name, o.socketPrefix), "-")
		pid, err := strconv.Atoi(number)
		if err != nil || o.listener != nil && name == o.listener.Addr().String() {
			continue
		}
		c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: name})
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			removeStaleSocket(name)
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		case err != nil:
			all = append(all, &peerResponse{pid: pid, Refusal: "it cannot be reached: " + err.Error()})
		case !sameUser(c):
			_ = c.Close()
		case !hasKnownSuffix(name): // It would answer an operation without performing it.
			_ = c.Close()
			all = append(all, &peerResponse{pid: pid, Refusal: "its version is too old"})
		default:
			a := &peerResponse{pid: pid, isFleetMember: strings.HasSuffix(name, memberSocketSuffix)}
			all = append(all, a)
			talks.Go(func() {
				defer c.Close()
				defer guard.AfterContextDone(ctx, guard.LogOnly, func() { _ = c.Close() })()
				if q != nil && roundTripPeerRequest(c, q, a) != nil {
					a.Refusal = orders.PeerIsSilent
				}
			})
		}
	}
	talks.Wait()
	return all
}

func roundTripPeerRequest(c *net.UnixConn, q *peerRequest, a *peerResponse) error {
	if err := json.NewEncoder(c).Encode(q); err != nil {
		return err
	}
	return json.NewDecoder(io.LimitReader(c, maxPeerMessageBytes)).Decode(a)
}

// socketsWithPrefix lists the socket names that begin with prefix. It searches the prefix's folder, or the abstract sockets if prefix
// begins with "@".
func socketsWithPrefix(prefix string) (names []string, err error) {
	if prefix[0] == '@' {
		table, err := os.ReadFile("/proc/net/unix")
		for line := range strings.Lines(string(table)) {
			if _, rest, ok := strings.Cut(line, " "+prefix); ok {
				names = append(names, prefix+strings.TrimSpace(rest))
			}
		}
		slices.Sort(names)
		return slices.Compact(names), err // Each connection is listed under the name of its listener.
	}
	dir, begin := filepath.Split(prefix)
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), begin) {
			names = append(names, dir+e.Name())
		}
	}
	return names, err
}

// removeStaleSocket removes the socket file of a process that was killed, unless the file is younger than staleSocketAge.
func removeStaleSocket(name string) {
	if f, err := os.Lstat(name); err == nil && f.Mode()&fs.ModeSocket != 0 && time.Since(f.ModTime()) > staleSocketAge {
		_ = os.Remove(name) // If the file stays, it only costs a failed connect.
	}
}

// closeListeners closes the sockets on which this process receives cancel requests and the requests of other processes.
func (o *peerProcesses) closeListeners() {
	// The socket for cancel requests closes first. Version 0.7 would mistake a process that has only this socket for one that takes no
	// orders.
	if ln := o.cancelListener.Load(); ln != nil {
		_ = ln.Close()
	}
	if o.listener != nil {
		_ = o.listener.Close()
	}
}
