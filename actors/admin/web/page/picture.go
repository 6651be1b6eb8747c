package page

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/actors/shard/story"
)

// Measures of the picture, in pixels. The reader's font is unknown, so letter is the width of a wide one.
const (
	bar, pitch = 24.0, 30.0
	letter     = 7.3
)

// layout has the measures that depend on the reader's screen.
type layout struct {
	class         string
	width, margin float64
	left, right   float64 // of the time axis
	// padding is the time before and after the failover, in percent of its length. It has the names of the states and the marks.
	padding                 time.Duration
	figuresInRow, mostTicks int
}

// On a phone the axis takes the whole width, and each band has its name above it.
var (
	desktop = layout{class: "broad", width: 1120, margin: 24, left: 200, right: 1096, padding: 28, figuresInRow: 4, mostTicks: 10}
	phone   = layout{class: "narrow", width: 372, margin: 12, left: 12, right: 360, padding: 50, figuresInRow: 2, mostTicks: 6}
)

// canvas draws a story from top to bottom.
type canvas struct {
	strings.Builder
	layout
	s           story.Story
	self        string
	from, until time.Time
	y           float64
}

// Picture is a story as an SVG file that needs nothing else: the time line, the events and the hosts' last answers. self names this process.
func Picture(s story.Story, self string, now time.Time) []byte {
	style, _ := Assets.ReadFile("style.css") // embedded
	c := &canvas{layout: desktop, s: s, self: self, y: 40}
	fmt.Fprintf(c, `<style>%s</style><rect class="paper" width="100%%" height="100%%"/>`, style)
	c.line(c.margin, "title", humanize.FailoverTitle(s))
	c.line(c.margin, "soft", fmt.Sprintf("Shard %s, %s, as Fencepost %s saw it", s.Shard, humanize.TimeInUTC(s.Began), self))
	c.y -= 8
	c.timeline(now)
	c.y += 16
	c.line(c.margin, "", humanize.FailoverClientImpact(s))
	c.y += 16
	c.line(c.margin, "strong", "What happened")
	for _, e := range s.Events {
		c.text(c.margin+76, c.y, "soft end", formatOffsetInFailover(s, e.At))
		c.text(c.margin+92, c.y, "soft", clip(cmp.Or(e.Member, self), 130))
		c.text(c.margin+230, c.y, "strong", e.Kind)
		c.line(c.margin+340, "", describeEvent(e))
	}
	if s.Omitted > 0 {
		c.line(c.margin, "soft", humanize.CountWithNoun(s.Omitted, "event")+" in the middle left out")
	}
	c.y += 16
	c.line(c.margin, "strong", "What each host last said")
	for _, h := range s.Hosts {
		c.line(c.margin, "", h.Addr+": "+describeLastProbe(s, h))
	}
	return []byte(c.svg())
}

// inline is the time line alone, for a page that has the rest as text. The style sheet shows one of its two layouts.
func inline(s story.Story, self string, now time.Time) template.HTML {
	var both string
	for _, l := range []layout{desktop, phone} {
		c := &canvas{layout: l, s: s, self: self}
		c.timeline(now)
		both += c.svg()
	}
	return template.HTML(both)
}

func (c *canvas) svg() string {
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" class="picture %s" role="img" aria-label="Time line: %s" width="%.0f" height="%.0f" viewBox="0 0 %.0[3]f %.0f">%s</svg>`,
		c.class, escapeSVGText(humanize.FailoverTitle(c.s)), c.width, c.y, c.String())
}

func (c *canvas) text(x, y float64, class, text string) {
	fmt.Fprintf(c, `<text x="%.1f" y="%.0f" class="%s">%s</text>`, x, y, class, escapeSVGText(text))
}

// line writes a paragraph and moves down.
func (c *canvas) line(x float64, class, text string) {
	for _, l := range humanize.WrapLines(text, int((c.right-x)/letter)) {
		c.text(x, c.y, class, l)
		c.y += 18
	}
	c.y += 4
}

// clip keeps the end, which tells hosts and members apart.
func clip(text string, room float64) string {
	if r, n := []rune(text), int(room/letter); len(r) > n {
		return "…" + string(r[len(r)-n+1:])
	}
	return text
}

func (c *canvas) x(t time.Time) float64 {
	return c.left + (c.right-c.left)*min(max(t.Sub(c.from).Seconds()/c.until.Sub(c.from).Seconds(), 0), 1)
}

func (c *canvas) timeline(now time.Time) {
	s := &c.s
	end := cmp.Or(s.FirstWrite, s.Elected, now)
	for _, e := range s.Events {
		if e.Kind == story.Elected && e.At.After(end) {
			end = e.At
		}
	}
	if s.Clients.Until.After(end) {
		end = s.Clients.Until
	}
	room := max(end.Sub(s.Began), 10*time.Millisecond) * c.padding / 100
	if c.from, c.until = s.Began.Add(-room), end.Add(room); s.Elected.IsZero() {
		c.until = end
	}
	c.figures(now)
	top, above := c.y, c.String()
	c.Reset()
	c.y += 36
	c.bands("Hosts said", false)
	c.bands("Members chose", true)
	if n := s.Clients.Served + s.Clients.Refused + s.Clients.Waiting; n > 0 {
		c.y += 12
		c.bandName("strong", "Clients")
		c.box(c.x(s.Clients.From), c.x(s.Clients.Until), story.State{Tone: story.Doubted, Label: humanize.CountWithNoun(n, "request") + " waited"})
		c.y += pitch
	}
	bands := c.String()
	c.Reset()
	c.WriteString(above)
	c.marks(top) // behind the bands, where they cross no label
	c.WriteString(bands)
	c.axis()
}

func (c *canvas) figures(now time.Time) {
	s, first, longest := &c.s, "–", "–"
	if !s.FirstWrite.IsZero() {
		first = humanize.Duration(s.FirstWrite.Sub(s.Elected))
	}
	if s.Clients.Longest > 0 {
		longest = humanize.Duration(s.Clients.Longest)
	}
	for i, f := range [][2]string{{humanize.Duration(s.Lost.Sub(s.Began)), "first sign until the primary was lost"}, {formatFailoverDuration(*s, now), "without a primary"},
		{first, "election until first write"}, {longest, "longest wait in a queue"}} {
		column := i % c.figuresInRow
		if i > 0 && column == 0 {
			c.y += 70
		}
		room := (c.right - c.margin) / float64(c.figuresInRow)
		x := c.margin + float64(column)*room
		c.text(x, c.y+36, "figure", f[0])
		for k, words := range humanize.WrapLines(f[1], int(room/letter)+1) {
			c.text(x, c.y+56+16*float64(k), "soft", words)
		}
	}
	c.y += 84
}

func (c *canvas) bands(heading string, members bool) {
	c.text(c.margin, c.y+16, "strong", heading)
	if members && slices.ContainsFunc(c.s.Bands, func(b story.Band) bool { return b.Member && b.Name != "" }) {
		c.text(c.right, c.y+16, "label soft end", "other members: as reported")
	}
	c.y += bar
	for _, b := range slices.SortedFunc(slices.Values(c.s.Bands), func(a, b story.Band) int { return cmp.Compare(a.Name, b.Name) }) {
		if b.Member != members {
			continue
		}
		c.bandName("", cmp.Or(b.Name, c.self+" (here)"))
		for i, step := range b.Steps {
			to := c.right
			if i+1 < len(b.Steps) {
				to = c.x(b.Steps[i+1].At)
			}
			if step.At.Before(c.until) {
				c.box(c.x(step.At), to, step.State)
			}
		}
		c.y += pitch
	}
}

func (c *canvas) bandName(class, name string) {
	if room := c.left - c.margin - 8; room > 0 {
		c.text(c.margin, c.y+16, class, clip(name, room))
		return
	}
	c.text(c.margin, c.y+12, "label "+class, clip(name, c.right-c.left))
	c.y += 17
}

func (c *canvas) box(from, to float64, s story.State) {
	fmt.Fprintf(c, `<g class="%s"><title>%s</title><rect x="%.1f" y="%.0f" width="%.1f" height="%.0f" rx="3"/>`, s.Tone, escapeSVGText(s.String()), from, c.y, max(to-from-1, 1), bar)
	for _, label := range []string{s.String(), s.Label} {
		if float64(len(label))*letter+8 < to-from {
			c.text(from+8, c.y+16, "", label)
			break
		}
	}
	c.WriteString("</g>")
}

// marks draws the four moments across all bands. They may coincide, so each label has a place of its own: two rows, two sides.
func (c *canvas) marks(top float64) {
	s := &c.s
	for _, m := range []struct {
		at           time.Time
		dx, dy       float64
		class, label string
	}{{s.Began, -6, 20, "end", "first sign"}, {s.Lost, -6, 0, "end", "primary lost"}, {s.Elected, 6, 0, "", "elected"}, {s.FirstWrite, 6, 20, "", "first write"}} {
		if x := c.x(m.at); !m.at.IsZero() {
			fmt.Fprintf(c, `<path class="mark" d="M%.1f %.0fV%.0f"/>`, x, top+m.dy, c.y+4)
			c.text(x+m.dx, top+m.dy+12, "label "+m.class, m.label)
		}
	}
}

func (c *canvas) axis() {
	step := time.Millisecond
	for i := 0; int(c.until.Sub(c.from)/step) > c.mostTicks; i++ {
		step = step * []time.Duration{4, 5, 4}[i%3] / 2 // 1, 2, 5, 10
	}
	fmt.Fprintf(c, `<path class="axis" d="M%.0f %.0fH%.0f"/>`, c.left, c.y+4, c.right)
	for d := time.Duration(0); c.s.Began.Add(d).Before(c.until); d += step {
		x := c.x(c.s.Began.Add(d))
		fmt.Fprintf(c, `<path class="axis" d="M%.1f %.0fv5"/>`, x, c.y+4)
		if label := humanize.Duration(d); x+float64(len(label))*letter/2 <= c.width {
			c.text(x, c.y+24, "soft middle", label)
		}
	}
	c.y += 36
}
