package cluster

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
)

// journal logs what goes wrong, each problem at once and then at most once a minute with its count, and remembers it for
// SHOW FLEET until it expires. It is memberlist's log, too. It may be used on any goroutine.
type journal struct {
	log       zerolog.Logger
	now       func() time.Time
	obstacles recentJoinFailures

	mu       sync.Mutex          // guards what follows; nothing but the log is called while it is held
	problems map[string]*problem // by their name in the log
}

type problem struct {
	ProblemRow
	line loglimit.Limiter
}

func (p *problem) hasExpired(now time.Time) bool { return now.Sub(p.Last) > problemLasts }

// ProblemRow is one problem of the fleet: what it is, where it came from last, how often and when.
type ProblemRow struct {
	What        string
	Detail      string // of the last time
	Count       uint64
	First, Last time.Time
}

// Limits of a journal.
const (
	maxProblems = 128
	maxDetail   = 300
	// problemLasts is how long a problem is shown after it occurred last.
	problemLasts = 5 * time.Minute
)

func newJournal(log zerolog.Logger) *journal {
	return &journal{log: log, now: time.Now, problems: make(map[string]*problem), obstacles: recentJoinFailures{seen: map[JoinFailure]joinFailureOccurrence{}}}
}

// note notes a problem. what is always the same text for the same problem.
func (j *journal) note(level zerolog.Level, what, detail string) {
	j.noteAs(level, what, detail, what, detail)
}

// noteAs is note for a problem that has a sentence for people besides its name in the log. Several problems may share a sentence.
func (j *journal) noteAs(level zerolog.Level, what, detail, sentence, shownDetail string) {
	detail = detail[:min(len(detail), maxDetail)]
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.now()
	p := j.problems[what]
	if p == nil {
		j.makeRoom()
		p = &problem{}
		j.problems[what] = p
	}
	if p.hasExpired(now) {
		p.ProblemRow = ProblemRow{What: sentence, First: now}
	}
	p.Count++
	p.Last = now
	p.Detail = shownDetail[:min(len(shownDetail), maxDetail)]
	count, due := p.line.ShouldLog(now)
	if !due {
		return
	}
	e := j.log.WithLevel(level).Str("problem", what).Str("detail", detail)
	if sentence != what {
		e = e.Str("meaning", sentence)
	}
	if count > 1 {
		e = e.Int("not_logged", count-1)
	}
	e.Msg("fleet: problem")
}

// makeRoom drops the problem that was last seen longest ago.
func (j *journal) makeRoom() {
	if len(j.problems) < maxProblems {
		return
	}
	var oldest string
	for what, p := range j.problems {
		if oldest == "" || p.Last.Before(j.problems[oldest].Last) {
			oldest = what
		}
	}
	delete(j.problems, oldest)
}

// rows are the problems that have not expired, one for each sentence, the latest first.
func (j *journal) rows() []ProblemRow {
	j.mu.Lock()
	defer j.mu.Unlock()
	now := j.now()
	var recent, rows []ProblemRow
	for _, p := range j.problems {
		if !p.hasExpired(now) {
			recent = append(recent, p.ProblemRow)
		}
	}
	slices.SortFunc(recent, func(a, b ProblemRow) int { return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.What, b.What)) })
	for _, p := range recent {
		i := slices.IndexFunc(rows, func(r ProblemRow) bool { return r.What == p.What })
		if i < 0 {
			rows = append(rows, p)
			continue
		}
		rows[i].Count += p.Count
		if p.First.Before(rows[i].First) {
			rows[i].First = p.First
		}
	}
	return rows
}

var (
	lineLevel = regexp.MustCompile(`^\[([A-Z]+)\] (?:memberlist: )?`)
	// variable is what differs between two lines about one problem: quoted names, addresses, numbers.
	variable = regexp.MustCompile(`"[^"]*"|'[^']*'|\bfrom=\S+|\[?[0-9a-fA-F:.]*[.:][0-9a-fA-F:.]*[0-9]\]?(:[0-9]+)?|\S*@[0-9a-f]{16}|[0-9]+`)
)

// Write takes a line of memberlist's log. Its errors are the network's, and others' mistakes: worth a warning.
func (j *journal) Write(b []byte) (int, error) {
	guard.LogPanicAndContinue(func() { j.noteLine(b) })
	return len(b), nil
}

func (j *journal) noteLine(b []byte) {
	line := string(bytes.TrimSpace(b[:min(len(b), 4*maxDetail)]))
	level := zerolog.WarnLevel
	if m := lineLevel.FindStringSubmatch(line); m != nil {
		line = line[len(m[0]):]
		if m[1] == "DEBUG" || m[1] == "INFO" {
			level = zerolog.DebugLevel
		}
	}
	j.obstacles.recordLogLine(j.now(), line)
	if level == zerolog.DebugLevel {
		j.log.Debug().Str("detail", line[:min(len(line), maxDetail)]).Msg("memberlist")
		return
	}
	what := variable.ReplaceAllString(line, "…")
	sentence, from := explainMemberlistLogLine(line)
	j.noteAs(level, what[:min(len(what), 120)], line, sentence, from)
}
