package matrix

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/matrix/client"
	"fencepost/soak/matrix/world"
	"fencepost/soak/rig/figures"
	"fencepost/soak/rig/poll"
)

// progress says what goes on, line by line.
type progress struct {
	out   io.Writer
	every time.Duration
	start time.Time
	total int // cells to be played

	done int
}

func newProgress(o *Options, total int) *progress {
	return &progress{out: o.Out, every: o.Progress, start: time.Now(), total: total}
}

func (p *progress) line(format string, args ...any) {
	fmt.Fprintf(p.out, "%s  %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

func (p *progress) begin(c *Cell) {
	n := p.done + 1
	left := ""
	if n > 1 {
		each := time.Since(p.start) / time.Duration(n-1)
		left = fmt.Sprintf(", about %v left", (each * time.Duration(max(0, p.total-n+1))).Round(time.Minute))
	}
	p.line("[%d/%d] %s, %s %d%s", n, p.total, c.Arm, c.Event, c.Repeat, left)
}

func (p *progress) end(c *Cell) {
	p.done++
	if c.Result == nil {
		p.line("        no result: %s", c.Error)
		return
	}
	r := c.Result
	text := fmt.Sprintf("%d writes, wrong binds %d, 25006 %d, wedged %d, not on the writer %d, lost %d, doubled %d, errors %d", r.Writes, r.WrongBinds,
		r.ReadOnlyErrors, r.Wedged, r.Unbound, r.Lost, r.Doubled, figures.Total(r.Errors))
	if len(r.Unavailable) > 0 {
		text += fmt.Sprintf(", back after %s (max %s)", ms(figures.Quantile(r.Unavailable, 0.5)), ms(figures.Quantile(r.Unavailable, 1)))
	}
	p.line("        %s; no writer for %s, %.0f polls/s, %.0f s", text, ms(r.NoWriter), c.Rate, c.Seconds)
	if arm.Resolves(c.Arm) {
		p.line("        %s", describeCommits(c.Commits))
	}
	var steps []string
	for _, s := range c.Steps {
		steps = append(steps, fmt.Sprintf("%.2f s %s", s.At.Seconds(), s.Text))
	}
	p.line("        %s", strings.Join(steps, ", "))
}

// watch writes a line now and then until the function it returns is called. The caller writes none meanwhile.
func (p *progress) watch(c *Cell, crew *client.Crew, w *world.World) (stop func()) {
	began := time.Now()
	return poll.Start(p.every, p.every, func(context.Context) {
		n, writer := crew.Counts(), cmp.Or(w.Observer().WriterAt(time.Now()), "nobody")
		p.line("        %s, %s: %.0f s, acknowledged %d, failed %d, waiting %d, %s takes writes", c.Arm, c.Event, time.Since(began).Seconds(),
			n.Acked, n.Failed, n.Waiting, writer)
	})
}
