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
	"fencepost/actors/shard/known"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// Processes that serve one port, such as a successor and a predecessor that lingers, find each other by a Unix socket that each has
// beside the offer: ".s.FENCE.<port>.<pid>-<random>". A connection carries one question and its answer, as JSON. Decision 0025.

const (
	othersLimit = 2 * time.Second // for another process to answer
	maxQuestion = 16 << 20        // bytes, also of an answer
	memberMark  = "-m"            // ends the name of the socket of a fleet's member
	obeysMark   = "-o"            // ends that of any other process, in the versions that take operations
	staleAfter  = time.Minute     // a socket's file is older than its listener by a moment
)

// question gives a notice for a shard, or an operation. Otherwise it gives the asker's records, and asks for those of the other process.
type question struct {
	Shard     string            `json:"shard,omitempty"`
	Notice    *known.Notice     `json:"notice,omitempty"`
	Knowledge []shard.Knowledge `json:"knowledge,omitempty"`
	Operation *operation        `json:"operation,omitempty"`
	Orders    []byte            `json:"orders,omitempty"` // as cluster.Orders encodes them
}

// limit is how long the answer may take.
func (q *question) limit() time.Duration {
	if q != nil && q.Operation != nil {
		return q.Operation.Limit
	}
	return othersLimit
}

type answer struct {
	pid       int
	member    bool
	obeys     bool
	Refusal   string                   `json:"refusal,omitempty"` // why the notice is not followed, or the operation has failed
	Notices   map[string]*known.Notice `json:"notices,omitempty"` // by shard, for versions up to 0.4.0
	Knowledge []shard.Knowledge        `json:"knowledge,omitempty"`
	Orders    []byte                   `json:"orders,omitempty"`
	Rows      [][]string               `json:"rows,omitempty"` // of an operation
	// Learns is set by the versions that take the records of a question.
	Learns bool `json:"learns,omitempty"`
	// Lingering are the predecessors that it knows of, so that they stay known when it has ended.
	Lingering []lingerer `json:"lingering,omitempty"`
}

// lingerer is a process that has handed its sockets over, and the socket for its cancels.
type lingerer struct {
	PID    int    `json:"pid"`
	Socket string `json:"socket"`
}

// others are the other processes on this one's port.
type others struct {
	prefix string            // of their sockets' names; "": they cannot be found
	own    *net.UnixListener // nil: they cannot find this one
	// passBack is the socket for this process's cancels, once it has a successor.
	passBack atomic.Pointer[net.UnixListener]
	// before is the predecessor. If it is of a version without such a socket, the one for its cancels shows that it lives.
	before atomic.Pointer[predecessor]
	// earlier are the predecessors that the others knew of when this process started.
	earlier []lingerer
}

// meetOthers lets the others find this process, and then asks what they know: a notice that comes in between arrives by both ways.
func meetOthers(s *Fencepost, cfg *config.Config) {
	f := &cfg.Fencepost
	if f.UnixSocketDir == "" || s.parts.Inherited.Activated || !knowsPeers {
		return
	}
	o := &s.others
	o.prefix = offerPath(f) + "."
	name := fmt.Sprintf("%s%d-%.4s", o.prefix, os.Getpid(), rand.Text())
	if cfg.Fleet != nil {
		name += memberMark
	} else {
		name += obeysMark
	}
	var err error
	if o.own, err = net.ListenUnix("unix", &net.UnixAddr{Name: name}); err != nil {
		s.log.Warn().Err(err).Msg("other processes on this port cannot find this one: unix_socket_dir must be writable, and its name short")
	}
	for _, a := range o.ask(context.Background(), &question{}) {
		if a.Refusal != "" {
			s.log.Warn().Int("pid", a.pid).Str("reason", a.Refusal).Msg("another process on this port did not tell its notices")
		}
		o.earlier = append(o.earlier, a.Lingering...)
		s.inheritFrom(a)
		s.learnOrders(a.Orders)
	}
}

// serveOthers answers them until the socket is closed.
func serveOthers(s *Fencepost) {
	acceptEach(s.others.own, func(c *net.UnixConn) {
		if !sameUser(c) {
			_ = c.Close()
			return
		}
		guard.Go(guard.LogOnly, func() { answerOther(s, c) }) // A PAUSE takes long, and must not hold up a notice.
	})
}

func answerOther(s *Fencepost, c *net.UnixConn) {
	defer c.Close()
	var q question
	if c.SetDeadline(time.Now().Add(othersLimit)) != nil || json.NewDecoder(io.LimitReader(c, maxQuestion)).Decode(&q) != nil {
		return // a look whether this process lives has no question
	}
	_ = c.SetDeadline(time.Now().Add(q.limit())) // The write reports a closed socket.
	s.learnOrders(q.Orders)
	var a answer
	switch {
	case q.Notice != nil:
		a.Refusal = followNotice(s, q)
	case q.Operation != nil:
		a = s.perform(q.Operation)
	default:
		s.learnFrom(q.Knowledge)
		a = ownAnswer(s)
	}
	_ = json.NewEncoder(c).Encode(a) // who has given up knows that there was no answer
}

func ownAnswer(s *Fencepost) answer {
	a := answer{Knowledge: knowledgeOf(s.presentShards()), Learns: true, Notices: map[string]*known.Notice{}, Lingering: s.others.lingering()}
	a.Orders = s.ordersForPort()
	for _, k := range a.Knowledge {
		if k.Record.Notice != nil {
			a.Notices[k.Shard] = k.Record.Notice
		}
	}
	return a
}

// followNotice gives a notice to its shard, and says why that does not follow it; "" if it does, or if there is no such shard here.
func followNotice(s *Fencepost, q question) string {
	section, pid := s.Config().Shards[q.Shard], s.tree.shardPID(q.Shard)
	switch {
	case section == nil || pid == nil:
		return ""
	case !section.HasRoles():
		return "its shard does not track a primary"
	}
	reply := make(chan source.Receipt, 1)
	s.system.Root.Send(pid, &source.Named{Source: config.Webhook, Notice: election.NoticeOf(q.Notice, time.Now()), Reply: reply})
	select {
	case r := <-reply:
		return r.Refusal()
	case <-time.After(othersLimit):
		return "its shard does not answer"
	}
}

// Others implements admin.Operations.
func (o *others) Others(ctx context.Context, name string, notice *known.Notice) []orders.Other {
	var q *question
	if notice != nil {
		q = &question{Shard: name, Notice: notice}
	}
	return o.describe(o.ask(ctx, q), "its version cannot receive forwarded reports")
}

// describe lists those that were asked, and with the refusal tooOld the predecessors that have no socket for questions.
func (o *others) describe(answers []*answer, tooOld string) (all []orders.Other) {
	for _, a := range answers {
		all = append(all, orders.Other{PID: a.pid, Member: a.member, Obeys: a.obeys, Refusal: a.Refusal})
	}
	for _, l := range o.lingering() {
		if !slices.ContainsFunc(all, func(o orders.Other) bool { return o.PID == l.PID }) {
			all = append(all, orders.Other{PID: l.PID, Refusal: tooOld})
		}
	}
	return all
}

// lingering lists the predecessors, of any generation, that may be there still.
func (o *others) lingering() (all []lingerer) {
	known := slices.Clone(o.earlier)
	if p := o.before.Load(); p != nil {
		if addr := p.socket.Load(); addr != nil {
			known = append(known, lingerer{p.pid, addr.Name})
		}
	}
	for _, l := range known {
		if !slices.Contains(all, l) && l.lives() {
			all = append(all, l)
		}
	}
	return all
}

// ask puts a question to all others at once, for its limit at most; nil only looks who is there. A process that may be there counts as one that is.
func (o *others) ask(ctx context.Context, q *question) (all []*answer) {
	if o.prefix == "" {
		return nil
	}
	names, err := socketsLike(o.prefix)
	if err != nil {
		return []*answer{{Refusal: "the search for it failed: " + err.Error()}}
	}
	ctx, cancel := context.WithTimeout(ctx, q.limit())
	defer cancel()
	var talks guard.Group
	for _, name := range names {
		number, _, _ := strings.Cut(strings.TrimPrefix(name, o.prefix), "-")
		pid, err := strconv.Atoi(number)
		if err != nil || o.own != nil && name == o.own.Addr().String() {
			continue
		}
		c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: name})
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			removeStale(name)
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
		case err != nil:
			all = append(all, &answer{pid: pid, Refusal: "it cannot be reached: " + err.Error()})
		case !sameUser(c):
			_ = c.Close()
		default:
			a := &answer{pid: pid, member: strings.HasSuffix(name, memberMark), obeys: strings.HasSuffix(name, obeysMark)}
			all = append(all, a)
			talks.Go(func() {
				defer c.Close()
				defer guard.AfterDone(ctx, guard.LogOnly, func() { _ = c.Close() })()
				if q != nil && exchange(c, q, a) != nil {
					a.Refusal = "it does not answer"
				}
			})
		}
	}
	talks.Wait()
	return all
}

func exchange(c *net.UnixConn, q *question, a *answer) error {
	if err := json.NewEncoder(c).Encode(q); err != nil {
		return err
	}
	return json.NewDecoder(io.LimitReader(c, maxQuestion)).Decode(a)
}

// socketsLike lists the names that begin with a prefix, in its folder or among the abstract sockets.
func socketsLike(prefix string) (names []string, err error) {
	if prefix[0] == '@' {
		table, err := os.ReadFile("/proc/net/unix")
		for line := range strings.Lines(string(table)) {
			if _, rest, ok := strings.Cut(line, " "+prefix); ok {
				names = append(names, prefix+strings.TrimSpace(rest))
			}
		}
		slices.Sort(names)
		return slices.Compact(names), err // a connection has the name of its listener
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

// removeStale removes the socket of a process that was killed.
func removeStale(name string) {
	if f, err := os.Lstat(name); err == nil && f.Mode()&fs.ModeSocket != 0 && time.Since(f.ModTime()) > staleAfter {
		_ = os.Remove(name) // it only costs a connect
	}
}

// leave ends what meetOthers began.
func (o *others) leave() {
	// This socket closes first, because a process that has no other passes for a version that takes no orders.
	if ln := o.passBack.Load(); ln != nil {
		_ = ln.Close()
	}
	if o.own != nil {
		_ = o.own.Close()
	}
}
