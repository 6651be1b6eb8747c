package shard

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/shard/election"
	"fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/guard"
	"fencepost/internal/role"
	"fencepost/internal/seldom"
	"fencepost/internal/textfile"
)

// noticeSuffix makes the name of the notice's file from that of the state file, whose readers in the first release refuse keys that they do not know.
const noticeSuffix = ".notice"

// KeptNotice is a notice of the webhook as it is written to its file and passed between processes, as JSON. It is immutable. The
// fields are those of the request and of election.Kept.
type KeptNotice struct {
	Primary    string      `json:"primary"`
	Addresses  []role.Host `json:"addresses,omitempty"`
	Switchover bool        `json:"switchover,omitempty"`
	Generation uint64      `json:"generation"`
	SystemID   uint64      `json:"system_identifier,string,omitempty"`
	Posted     time.Time   `json:"posted"`
	Spent      bool        `json:"spent,omitempty"`
	Vacated    bool        `json:"vacated,omitempty"`
	Sitting    role.Host   `json:"sitting,omitempty"`
	Started    time.Time   `json:"started,omitzero"`
}

// Keep is the form in which a notice leaves the process.
func Keep(k election.Kept) *KeptNotice {
	return &KeptNotice{Primary: k.Leader.Name, Addresses: k.Leader.Addrs, Switchover: k.Stance == election.Leaving, Generation: k.Generation,
		SystemID: k.SystemID, Posted: stamp(k.Asked), Spent: k.Spent, Vacated: k.Vacated, Sitting: k.Sitting, Started: stamp(k.Started)}
}

// Open is the reverse of Keep, with the notice's time by this process's clock.
func (n *KeptNotice) Open(now time.Time) election.Kept {
	stance := election.Names
	if n.Switchover {
		stance = election.Leaving
	} else if n.Primary == "" {
		stance = election.Vacant
	}
	return election.Kept{Spent: n.Spent, Vacated: n.Vacated, Sitting: n.Sitting, Started: n.Started, Notice: election.Notice{Stance: stance,
		Leader: election.Server{Name: n.Primary, Addrs: n.Addresses}, Generation: n.Generation, SystemID: n.SystemID, Asked: past(now, n.Posted)}}
}

// readNotice reads the file of a notice; nil if there is none.
func readNotice(path string) (*KeptNotice, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxState))
	if err != nil {
		return nil, err
	}
	var n KeptNotice
	if text, err = textfile.Decode(text); err == nil {
		err = json.NewDecoder(bytes.NewReader(text)).Decode(&n)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if n.Generation == 0 || n.Posted.IsZero() { // an empty object must not pass for "there is no primary"
		return nil, fmt.Errorf("%s: the report lacks its generation or its time", path)
	}
	return &n, nil
}

// recallNotice reads the notice beside a state file, and blocks as long as the disk does. Its caller sends the result to the shard's actor.
func recallNotice(stateFile string, log zerolog.Logger) *Recall {
	n, err := readNotice(stateFile + noticeSuffix)
	if err != nil {
		log.Error().Err(err).Msg("shard: the kept notice cannot be used and is ignored: post the last notice again")
	}
	return &Recall{Notice: n}
}

// writeNotice replaces the file, unless another process that shares it has written a later notice.
func writeNotice(path string, n *KeptNotice) error {
	if was, _ := readNotice(path); was != nil && was.Generation > n.Generation && was.Posted.After(n.Posted) {
		return nil
	}
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return replaceFile(path, append(text, '\n'))
}

// noticeKeeper writes the last notice to its file, one write at a time.
type noticeKeeper struct {
	mu       sync.Mutex // guards the rest; not held during a write
	path     string
	notice   *KeptNotice     // the last one given
	keeping  *source.Keeping // its write
	taken    bool            // that write has begun: a newer notice needs another
	running  bool
	retry    time.Time // zero unless the last write has failed
	failures seldom.Line
}

// keep has a notice written unless it is, and returns that write. The goroutine ends when nothing is left to write.
func (k *noticeKeeper) keep(now time.Time, path string, n *KeptNotice, log zerolog.Logger) *source.Keeping {
	k.mu.Lock()
	defer k.mu.Unlock()
	if path == k.path && n == k.notice && (k.retry.IsZero() || now.Before(k.retry)) {
		return k.keeping
	}
	if k.keeping == nil || k.taken {
		k.keeping, k.taken = &source.Keeping{Done: make(chan struct{})}, false
	}
	k.path, k.notice, k.retry = path, n, time.Time{}
	if !k.running {
		k.running = true
		guard.Loop(nil, func() { k.run(log) })
	}
	return k.keeping
}

func (k *noticeKeeper) run(log zerolog.Logger) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for !k.taken {
		path, n, keeping := k.path, k.notice, k.keeping
		k.taken = true
		k.mu.Unlock()
		keeping.Err = guard.Call(func() error { return writeNotice(path, n) })
		close(keeping.Done)
		k.mu.Lock()
		if k.retry = (time.Time{}); keeping.Err == nil {
			continue
		}
		k.retry = time.Now().Add(retryWrite)
		if count, due := k.failures.Due(time.Now()); due {
			log.Error().Str("file", path).Err(keeping.Err).Int("count", count).Msg("shard: the notice cannot be kept: a restart would forget it")
		}
	}
	k.running = false
}

// keep publishes the webhook's notice for other processes and has it written. It returns that write; nil if there is nothing to write or nowhere to.
func (s *sources) keep(now time.Time) *source.Keeping {
	a, n := s.a, &s.a.mem.notices
	kept, ok := n.rules.Kept(a.election, config.Webhook)
	if !ok {
		return nil
	}
	if was := &n.kept; kept.Generation != was.Generation || !kept.Asked.Equal(was.Asked) || kept.Spent != was.Spent || kept.Vacated != was.Vacated ||
		kept.Sitting != was.Sitting || !kept.Started.Equal(was.Started) { // a generation has one content
		n.kept = kept
		a.cfg.Shard.notice.Store(Keep(kept))
	}
	if a.mem.settings.StateFile == "" {
		return nil
	}
	return n.file.keep(now, a.mem.settings.StateFile+noticeSuffix, a.cfg.Shard.Notice(), a.log)
}

// recall takes over the notice of an earlier process.
func (s *sources) recall(now time.Time, m *Recall) {
	if m.Notice == nil {
		return
	}
	a := s.a
	a.elect(now, now, election.Tick{})
	a.mem.notices.rules.Recall(a.election, config.Webhook, m.Notice.Open(now))
	a.elect(now, now, election.Tick{})
	a.stale = true
	if kept, ok := a.mem.notices.rules.Kept(a.election, config.Webhook); ok && !kept.Spent {
		a.logTransition(now, zerolog.InfoLevel, "source", "", fmt.Sprintf("source webhook %s (generation %d, received by an earlier process)", kept.Notice, kept.Generation))
	}
}
