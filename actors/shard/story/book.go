package story

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"fencepost/internal/commitoutcome"
)

const (
	kept = 20
	// prelude is how long events without a doubt may still turn out to belong to a story.
	prelude = 2 * time.Second
	// epilogue is how long a story goes on after the election, for the first write and the other members.
	epilogue = 5 * time.Second
	// forgotten is how long a silent member or a removed host keeps its last state.
	forgotten = 4 * time.Second
)

// Book holds the stories of one shard. The zero value is empty. Safe for any goroutine.
type Book struct {
	Shard string

	mu      sync.Mutex     // guards what follows; event loops take it, so nothing that blocks is done while it is held
	primary Primary        // Host "": none
	doubt   time.Time      // since when; zero: none
	losses  map[string]int // of the current story before that
	commits Commits        // likewise
	cast    []*player
	current *Story   // a draft while Lost is zero; nil: calm
	stories []*Story // oldest first
}

type subject struct {
	member bool
	name   string
}

// player is the present state of a host or member.
type player struct {
	subject
	state State
	heard time.Time
	saw   map[string]State // by host: a member's last reports
}

var none = State{Tone: Away, Label: "no primary"}

// Decided takes the view that the shard is about to publish, and owns hosts. It returns the story that is complete with that, if any.
func (b *Book) Decided(now time.Time, p Primary, why string, doubted bool, hosts []Host) (complete *Story) {
	b.mu.Lock()
	defer b.mu.Unlock()
	lost, sign := b.primary.Host != "" && p.Host != b.primary.Host, cmp.Or(b.doubt, now)
	if s := b.current; s != nil && !s.Elected.IsZero() && (lost || now.Sub(s.Elected) >= epilogue) {
		s.Complete, b.current = true, nil
		if b.doubt.After(s.Elected) {
			b.current = s.split(b.doubt, b.losses, b.commits)
		}
		complete = new(s.clone())
	}
	if !doubted {
		b.commits = Commits{}
		if b.doubt, b.losses = (time.Time{}), nil; b.current != nil {
			b.losses = maps.Clone(b.current.Clients.Losses)
			b.commits = b.current.Clients.Commits
		}
	} else if b.doubt.IsZero() {
		b.doubt = now
	}
	own := State{Tone: Writes, Label: p.Host}
	if p.Host == "" {
		own = none
	} else if doubted {
		own = State{Tone: Doubted, Label: "in doubt"}
	}
	b.set(now, b.player(now, subject{member: true}), own)
	for i := range hosts {
		if h := &hosts[i]; b.set(now, b.player(now, subject{name: h.Addr}), h.state()) {
			b.draft(now).note(Event{At: now, Kind: Saw, Host: h.Addr, Text: cmp.Or(h.Failure, h.Said.String())})
		}
	}
	b.cast = slices.DeleteFunc(b.cast, func(p *player) bool {
		gone := now.Sub(p.heard) > forgotten
		if gone && b.current != nil {
			b.current.step(p.subject, Step{p.heard, State{Tone: Doubted, Label: "no report"}})
		}
		return gone
	})
	if lost {
		b.open(sign, now)
	}
	switch s := b.current; {
	case s == nil, !s.Elected.IsZero():
	case s.Lost.IsZero():
		if b.primary.Host == "" || !doubted && now.Sub(s.Began) > prelude { // the start of the process is no failover
			b.current = nil
		}
	case p.Host != "":
		s.To, s.Elected, s.Hosts = p, now, hosts
		s.note(Event{At: now, Kind: Elected, Host: p.Host, Text: why})
	default:
		if s.Hosts = hosts; lost {
			s.note(Event{At: now, Kind: NoPrimary, Text: why})
		}
	}
	b.primary = p
	return complete
}

// NotePlanned says that the primary is missing because of a switchover. It follows Decided.
func (b *Book) NotePlanned() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.current != nil {
		b.current.WasPlanned = true
	}
}

func (b *Book) open(sign, now time.Time) {
	s := b.draft(now)
	s.From, s.Began, s.Lost = b.primary, sign, now
	s.ID = fmt.Sprintf("%s-%08x", now.UTC().Format("20060102-150405"), crc32.ChecksumIEEE(fmt.Append(nil, b.Shard, now.UnixNano(), s.From)))
	b.stories = append(slices.Delete(b.stories, 0, max(len(b.stories)+1-kept, 0)), s)
}

// draft returns the current story, or begins one with the states that the cast has had until now.
func (b *Book) draft(now time.Time) *Story {
	if b.current == nil {
		b.current = &Story{Shard: b.Shard, Began: now, Clients: Clients{Losses: map[string]int{}}}
		for _, p := range b.cast {
			if p.state.Tone != "" {
				b.current.step(p.subject, Step{State: p.state})
			}
		}
	}
	return b.current
}

func (b *Book) player(now time.Time, of subject) *player {
	i := slices.IndexFunc(b.cast, func(p *player) bool { return p.subject == of })
	if i < 0 {
		i, b.cast = len(b.cast), append(b.cast, &player{subject: of})
	}
	b.cast[i].heard = now
	return b.cast[i]
}

// set reports whether a known state has changed.
func (b *Book) set(now time.Time, p *player, s State) bool {
	known := p.state.Tone != ""
	if p.state == s {
		return false
	}
	if known || b.current != nil {
		b.draft(now).step(p.subject, Step{now, s})
	}
	p.state = s
	return known
}

// Note takes a transition of the shard.
func (b *Book) Note(e Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.draft(e.At).note(e)
}

// Reported takes what another member saw of a host, and whether it has that host as its primary.
func (b *Book) Reported(now time.Time, member, host string, saw State, primary bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.player(now, subject{true, cmp.Or(member, "?")})
	if last, known := p.saw[host]; known && last != saw {
		b.draft(now).note(Event{now, p.name, Saw, host, saw.String()})
	}
	if p.saw == nil || len(p.saw) > maxBands {
		p.saw = map[string]State{}
	}
	p.saw[host] = saw
	switch {
	case primary && b.set(now, p, State{Tone: Writes, Label: host}):
		b.current.note(Event{At: now, Member: p.name, Kind: Elected, Host: host})
	case !primary && p.state.Label == host && b.set(now, p, none):
		b.current.note(Event{At: now, Member: p.name, Kind: NoPrimary, Text: host + " is no longer its primary"})
	}
}

// Granted takes a grant for writing on host, to a request that has waited since asked. Lanes call it for their first grant under
// each view and for requests that are older than the view; other calls count for nothing.
func (b *Book) Granted(now, asked time.Time, host string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.last()
	if s == nil || s.To.Host != host {
		return
	}
	waited := asked.Before(s.Elected)
	if waited {
		s.Clients.Served++
		s.Clients.wait(asked, now)
	}
	if s.FirstWrite.IsZero() && (waited || !s.Complete) {
		if s.FirstWrite = now; !s.Complete {
			s.note(Event{At: now, Kind: FirstWrite, Host: host, Text: "a client got a connection for writing"})
		}
	}
}

// Refused takes the refusal of a request for the primary that has waited since asked.
func (b *Book) Refused(now, asked time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := b.last()
	if s == nil || !asked.Before(s.Elected) {
		if s = b.current; s == nil || !s.Elected.IsZero() {
			return
		}
	}
	s.Clients.Refused++
	s.Clients.wait(asked, now)
}

// Loss takes what a client heard of the loss of its server connection: an SQLSTATE, or "" for nothing.
func (b *Book) Loss(now time.Time, code string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.draft(now).Clients.Losses[code]++
}

// Commit counts the outcome of a lost commit, by the word that SHOW FAILOVERS has for it.
func (b *Book) Commit(now time.Time, result string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	commits := &b.draft(now).Clients.Commits
	switch result {
	case commitoutcome.Committed.String():
		commits.Found++
	case commitoutcome.NotCommitted.String():
		commits.NotFound++
	default:
		commits.Unknown++
	}
}

// Tail takes what is missing of a former primary's WAL, for the last story in which writes left that host.
func (b *Book) Tail(from, text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range slices.Backward(b.stories) {
		if s.From.Host == from {
			s.Tail = text
			return
		}
	}
}

func (b *Book) last() *Story {
	if len(b.stories) == 0 {
		return nil
	}
	return b.stories[len(b.stories)-1]
}

// Stories returns copies, oldest first, which the caller must not change. A nil Book has none.
func (b *Book) Stories() (all []Story) {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range b.stories {
		all = append(all, s.clone())
	}
	return all
}
