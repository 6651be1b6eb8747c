package twins

import (
	"context"
	"slices"
	"strings"
	"time"
)

// Shrink returns a difference with a script as short as it finds within a time: without each step, message and circumstance
// that the twins differ without.
func (r *Rig) Shrink(ctx context.Context, d *Difference, within time.Duration) (*Difference, error) {
	defer func(patience time.Duration) { r.Patience = patience }(r.Patience)
	r.Patience = min(r.Patience, time.Second) // each run of a script that hangs takes this long
	s := &shrinker{rig: r, best: d, until: time.Now().Add(within)}
	for shorter := true; shorter; {
		shorter = s.steps(ctx)
		shorter = s.details(ctx) || shorter
	}
	return s.best, s.err
}

type shrinker struct {
	rig   *Rig
	best  *Difference
	until time.Time
	err   error
}

// try keeps a change of the best script if the twins still differ. The change may edit Steps, but not the messages in them.
func (s *shrinker) try(ctx context.Context, change func(*Script)) bool {
	if s.err != nil || time.Now().After(s.until) {
		return false
	}
	script := s.best.Script
	script.Steps, script.Logins = slices.Clone(script.Steps), slices.Clone(script.Logins)
	change(&script)
	var o Outcome
	// With so little patience a slow machine looks like a hang, which must not take the place of a wrong answer.
	if o, s.err = s.rig.Compare(ctx, script); o.Difference == nil || o.Difference.broken != s.best.broken {
		return false
	}
	s.best = o.Difference
	return true
}

// steps leaves out runs of steps, long ones first.
func (s *shrinker) steps(ctx context.Context) (shorter bool) {
	for n := (len(s.best.Script.Steps) + 1) / 2; n > 0; n /= 2 {
		for end := len(s.best.Script.Steps); end > 0; end = min(end-n, len(s.best.Script.Steps)) {
			shorter = s.try(ctx, func(c *Script) { c.Steps = slices.Delete(c.Steps, max(0, end-n), end) }) || shorter
		}
	}
	return shorter
}

// details leaves out messages, crowds, startup settings, parts of the arm and server connections.
func (s *shrinker) details(ctx context.Context) (shorter bool) {
	try := func(change func(*Script)) { shorter = s.try(ctx, change) || shorter }
	for i := 0; i < len(s.best.Script.Steps); i++ {
		step := s.best.Script.Steps[i]
		if step.Crowded {
			try(func(c *Script) { c.Steps[i].Crowded = false })
		}
		if step.Client != outside && s.best.Script.Logins[step.Client] != 0 {
			try(func(c *Script) { c.Logins[step.Client] = 0 })
		}
		if step.Slow { // It takes all of its messages to fill the buffers.
			continue
		}
		s.messages(i, try)
		for _, n := range []int{3, 1} { // Parse, Bind and Execute go together
			for m := len(step.Messages) - 1 - n; m >= 0; m-- { // the last one stays: it ends the batch
				if steps := s.best.Script.Steps; i < len(steps) && m+n < len(steps[i].Messages) && !framesCopy(steps[i].Messages[m:m+n]) {
					try(func(c *Script) { c.Steps[i].Messages = slices.Delete(slices.Clone(c.Steps[i].Messages), m, m+n) })
				}
			}
		}
	}
	for _, name := range s.best.Script.Enabled {
		try(func(c *Script) {
			c.Enabled = slices.DeleteFunc(slices.Clone(c.Enabled), func(other string) bool { return other == name })
		})
	}
	if s.best.Script.WithoutCatalog {
		try(func(c *Script) { c.WithoutCatalog = false })
	}
	if s.best.Script.CutsAnswers {
		try(func(c *Script) { c.CutsAnswers = false })
	}
	if s.best.Script.Pool > 1 {
		try(func(c *Script) { c.Pool-- })
	}
	return shorter
}

// messages leaves out the cuts and the padding in step i.
func (s *shrinker) messages(i int, try func(func(*Script))) {
	for m := 0; i < len(s.best.Script.Steps) && m < len(s.best.Script.Steps[i].Messages); m++ {
		edit := func(change func(*Message)) {
			try(func(c *Script) {
				if i < len(c.Steps) { // The previous change may have moved the difference to an earlier step.
					c.Steps[i].Messages = slices.Clone(c.Steps[i].Messages)
					change(&c.Steps[i].Messages[m])
				}
			})
		}
		message := s.best.Script.Steps[i].Messages[m]
		if message.Cuts != nil {
			edit(func(m *Message) { m.Cuts = nil })
		}
		if message.Padding > 0 {
			edit(func(m *Message) { m.Padding = 0 })
		}
	}
}

// framesCopy reports whether some of the messages begin or end a COPY FROM STDIN. Without them, a script would break the protocol.
func framesCopy(messages []Message) bool {
	return slices.ContainsFunc(messages, func(m Message) bool {
		return m.Kind == copyDone || m.Kind == copyFail || strings.Contains(m.SQL, fromStdin)
	})
}
