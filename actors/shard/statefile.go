package shard

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/lost"
	"fencepost/actors/shard/trail"
	"fencepost/cluster/evidence"
	"fencepost/internal/guard"
	"fencepost/internal/role"
	"fencepost/internal/seldom"
	"fencepost/internal/textfile"
)

// state is what is known of a shard beyond the life of the process.
type state struct {
	floor   role.Floor // as this process saw it itself
	host    role.Host  // … on this host; "": not known
	seen    time.Time  // … last, about
	ordered time.Time  // when the last FORGET was given; zero: none was
	claims  []evidence.FloorClaim
	members []netip.AddrPort // of the fleet, at last
	learnt  election.Memory
	forks   []forkRecord
	lost    lost.List // only written; recallLost reads it
	// committed is how far learnt.Primary had come.
	committed trail.Progress
	// primaryErr says why the file with these two could not be used, if the state file was read and names a host.
	primaryErr error
	skipped    []string // the hosts of the claims that a file had and that made no sense
}

// seenEvery is how far a state file may be behind with when the floor was last seen: a FORGET that is given voids what was seen before
// it, and a member must not lose a floor by it that it has seen since.
const seenEvery = time.Minute

// committedEvery is how far a state file may be behind with the primary's position. A copy that lacks only later commits is not
// recognised after a restart.
const committedEvery = 2 * time.Second

// same reports whether a state file with s need not be written anew for t.
func (s *state) same(t *state) bool {
	if !sameForksButForPositions(s.forks, t.forks) || !slices.Equal(s.lost, t.lost) || s.committed.StartedMicros != t.committed.StartedMicros {
		return false
	}
	positionsMoved := s.committed != t.committed || !slices.Equal(s.forks, t.forks)
	if positionsMoved && t.seen.Sub(s.seen) >= committedEvery {
		return false
	}
	return s.floor == t.floor && s.host == t.host && t.seen.Sub(s.seen) < seenEvery && s.ordered.Equal(t.ordered) && slices.Equal(s.members, t.members) &&
		s.learnt.Equal(t.learnt) &&
		slices.EqualFunc(s.claims, t.claims, func(a, b evidence.FloorClaim) bool {
			return a.Record.Key == b.Record.Key && a.Record.Seq == b.Record.Seq
		})
}

// stateRecord is what a state file holds, as JSON. The identifier is text, because not every reader of JSON keeps so large
// a number whole.
type stateRecord struct {
	SystemID   uint64           `json:"system_identifier,string"`
	Generation uint64           `json:"generation"`
	Timeline   uint32           `json:"timeline"`
	Host       role.Host        `json:"host,omitempty"`
	Seen       time.Time        `json:"seen,omitzero"`
	Forgotten  time.Time        `json:"forgotten,omitzero"`
	Claims     []claimRecord    `json:"claims,omitempty"`
	Members    []netip.AddrPort `json:"members,omitempty"`
	Forked     []forkRecord     `json:"forked,omitempty"`
	memoryRecord
}

// claimRecord is the claim of another member: who saw which host on what.
type claimRecord struct {
	Host       role.Host `json:"host"`
	SystemID   uint64    `json:"system_identifier,string"`
	Generation uint64    `json:"generation"`
	Timeline   uint32    `json:"timeline"`
	Seen       time.Time `json:"seen"`
	Member     string    `json:"member"`
	Observer   string    `json:"observer"`
	Seq        uint64    `json:"seq"`
}

// What a state file may have at most.
const (
	maxState   = 64 << 10 // bytes
	maxClaims  = 32
	maxMembers = 64
)

// readState reads a state file of a shard. One that is not there is an empty one. Keys and claims that this version does not understand
// are skipped: they are a later one's, and a rollback must not cost the floor.
func readState(path, shard string) (s state, err error) {
	text, err := readStateBytes(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if text, err = textfile.Decode(text); err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	var r *stateRecord
	d := json.NewDecoder(bytes.NewReader(text))
	if err := d.Decode(&r); err != nil {
		return s, fmt.Errorf("%s: %w", path, err)
	}
	switch {
	case r == nil, d.More():
		return s, fmt.Errorf("%s: not one JSON object", path)
	case reflect.ValueOf(*r).IsZero():
		return s, fmt.Errorf("%s: nothing in it is a shard's state", path)
	case r.Timeline != 0 && r.SystemID == 0:
		return s, fmt.Errorf("%s: a timeline without a system identifier", path)
	}
	now := time.Now()
	s = state{floor: role.Floor{SystemID: r.SystemID, Generation: r.Generation, Timeline: r.Timeline}, host: r.Host,
		seen: past(now, r.Seen), ordered: past(now, r.Forgotten), members: r.Members, learnt: r.memory(r.Host), forks: r.Forked}
	primary, err := readPrimary(path, r)
	if r.Host != "" {
		s.primaryErr = err
	}
	s.learnt.Primary = primary.copy()
	s.committed = trail.Progress{Position: primary.Committed, Ended: primary.Ended, StartedMicros: primary.StartedMicros}
	s.learnt.Cascaded = primary.Cascaded
	// A version that kept no start time kept no cascade either, so any standby may follow the held server by itself.
	// A process that never had a primary has kept no start time in any version.
	if s.learnt.Unsettled.Served != 0 && primary.StartedMicros == 0 {
		s.learnt.Cascaded = math.MaxInt16
	}
	for _, c := range r.Claims {
		observer, err := evidence.ParseBoot(c.Observer)
		record, ok := evidence.NewClaimed(evidence.ShardOf(shard), observer, c.Seq, c.Host,
			role.Floor{SystemID: c.SystemID, Generation: c.Generation, Timeline: c.Timeline}, past(now, c.Seen))
		if err != nil || !ok {
			s.skipped = append(s.skipped, string(c.Host))
			continue
		}
		s.claims = append(s.claims, evidence.FloorClaim{Record: record, Member: c.Member, Kept: true})
	}
	return s, nil
}

func readStateBytes(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxState))
}

// past is a time of a file by the clock of this process. One that has not come yet, because the clock was set back, is now.
func past(now, t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return now.Add(-max(0, now.Round(0).Sub(t)))
}

// writeState replaces a state file: after a crash there is the old one or the new one, whole.
func writeState(path string, s *state) error {
	if err := checkReplaceable(path); err != nil {
		return err
	}
	primaryErr := writePrimary(path, s) // the floor is written even if this fails
	r := stateRecord{SystemID: s.floor.SystemID, Generation: s.floor.Generation, Timeline: s.floor.Timeline, Host: s.host,
		Seen: stamp(s.seen), Forgotten: stamp(s.ordered), Members: s.members, Forked: s.forks, memoryRecord: newMemoryRecord(s.learnt)}
	for _, c := range s.claims {
		k := c.Record
		r.Claims = append(r.Claims, claimRecord{Host: role.Host(k.Host.String()), SystemID: k.Floor.SystemID, Generation: k.Floor.Generation,
			Timeline: k.Floor.Timeline, Seen: stamp(k.At), Member: c.Member, Observer: k.Observer.String(), Seq: k.Seq})
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return cmp.Or(replaceFile(path, append(text, '\n')), primaryErr, writeLost(path, s.lost))
}

// replaceFile writes text to a new file and gives it the name path. A process and its successor may do that at the same time.
func replaceFile(path string, text []byte) error {
	fresh := path + "." + rand.Text()
	if err := writeSynced(fresh, text); err != nil {
		os.Remove(fresh)
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		_ = os.Remove(fresh)
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}

// stamp is a time for the file, unrounded: a FORGET voids what is not later, and the first answers follow it within a millisecond.
func stamp(t time.Time) time.Time {
	return t.Round(0).UTC()
}

func writeSynced(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// stateKeeper knows what the state file holds. One write is under way at a time.
type stateKeeper struct {
	known    bool   // it was read, there was none, or the shard has begun without it
	unread   bool   // the read is still under way, so the file must not be replaced
	path     string // of the file that holds state
	state    state  // in the file
	busy     bool
	retry    time.Time
	failures seldom.Line
}

// retryWrite is how long after a failed write the next one comes.
const retryWrite = 5 * time.Second

// read records what the file held. A file that cannot be read or makes no sense is taken for none, loudly: with a floor
// of its own imagination the shard would have no primary until somebody ran FORGET, while without one it is as safe as a
// shard without a state file, and the floor rises again to what its hosts show.
func (k *stateKeeper) read(log zerolog.Logger, m stateRead) {
	k.known = true
	if m.err != nil {
		log.Error().Str("state_file", m.path).Err(m.err).
			Msg("shard: the state file cannot be used and is ignored: a primary on an older timeline than the last one would not be noticed")
		return
	}
	k.path, k.state = m.path, m.state
	if len(m.state.skipped) > 0 {
		log.Error().Str("state_file", m.path).Strs("hosts", m.state.skipped).Msg("shard: claims in the state file make no sense and are skipped")
	}
	if m.state.primaryErr != nil {
		log.Warn().Str("state_file", m.path+primarySuffix).Err(m.state.primaryErr).
			Msg("shard: the last primary's position is not known: until that server has answered, a copy that lacks its commits would not be noticed")
	}
	if m.state.floor != (role.Floor{}) {
		log.Info().Str("state_file", m.path).Stringer("floor", m.state.floor).Int("claims", len(m.state.claims)).Msg("shard: state file read")
	}
}

// written records how a write ended.
func (k *stateKeeper) written(now time.Time, log zerolog.Logger, m stateWritten) {
	k.busy = false
	if m.err == nil {
		k.path, k.state, k.retry, k.failures = m.path, *m.state, time.Time{}, seldom.Line{}
		return
	}
	k.retry = now.Add(retryWrite)
	if count, due := k.failures.Due(now); due {
		log.Error().Str("state_file", m.path).Err(m.err).Int("count", count).Msg("shard: the state file cannot be written")
	}
}

// save writes what is known to the state file at path if that holds anything else. The goroutine ends with the write, which
// sends stateWritten.
func (k *stateKeeper) save(now time.Time, ctx actor.Context, path string, e *election.Machine, p *peers, committed trail.Progress, forks []trail.ForkedHost, lostCommits lost.List) {
	if path == "" || k.unread || k.busy || now.Before(k.retry) {
		return
	}
	v := e.View()
	s := state{floor: v.Floor, seen: v.Seen, ordered: p.ordered, claims: p.adopted(), members: p.members, learnt: e.Memory(), committed: committed}
	s.forks = newForkRecords(forks)
	s.lost = lostCommits
	s.floor.Timeline = v.Own // what others claim is among claims
	if o, ok := election.Latest(e.OnFloor()); ok {
		s.host = o.Host
	} else if s.floor == k.state.floor {
		s.host = k.state.host
	}
	if k.state.same(&s) && path == k.path || s.floor == (role.Floor{}) {
		return
	}
	k.busy = true
	root, self := ctx.ActorSystem().Root, ctx.Self()
	failed := func(p *guard.Panic) { root.Send(self, stateWritten{path, &s, p}) }
	guard.Go(failed, func() { root.Send(self, stateWritten{path, &s, writeState(path, &s)}) })
}
