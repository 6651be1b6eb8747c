package report

import (
	"bytes"
	_ "embed" // the page
	"fmt"
	"html/template"
	"math"
	"strings"
	"time"
)

//go:embed page.html
var page string

// HTML is the report as one file, without scripts or anything to fetch.
func (r *Report) HTML() ([]byte, error) {
	t, err := template.New("").Parse(page)
	if err != nil {
		return nil, err
	}
	var tables []table
	for _, t := range append(append(r.breaches(), r.verdicts()), r.tables(pageRows)...) {
		tables = append(tables, t.cut(pageRows))
	}
	var b bytes.Buffer
	err = t.Execute(&b, map[string]any{"Report": r, "Lines": r.lastLines(), "Summary": r.summary(), "Tables": tables,
		"Charts": r.charts(), "Lanes": r.lanes(), "Ticks": r.ticks()})
	return b.Bytes(), err
}

// chart is one figure over time, in a box of 100 by 100.
type chart struct {
	Title, Class, Path string
}

// maxColumns bounds a chart; in a longer run a column stands for several seconds, and shows the worst of them.
const maxColumns = 900

func (r *Report) charts() []chart {
	return []chart{
		r.chart("Acknowledged writes a second", "writes", math.Min, func(s Second) float64 { return float64(s.Writes) }),
		r.chart("Slowest write in ms", "slowest", math.Max, func(s Second) float64 { return s.Slowest }),
		r.chart("Errors a second", "errors", math.Max, func(s Second) float64 { return float64(s.Errors) }),
	}
}

func (r *Report) chart(title, class string, worst func(a, b float64) float64, of func(Second) float64) chart {
	each := (len(r.Seconds) + maxColumns - 1) / maxColumns
	var columns []float64
	var top float64
	for i, s := range r.Seconds {
		if i%each == 0 {
			columns = append(columns, of(s))
		}
		columns[i/each] = worst(columns[i/each], of(s))
		top = max(top, of(s))
	}
	var path strings.Builder
	path.WriteString("M0 100")
	for i, v := range columns {
		fmt.Fprintf(&path, "V%.1fH%.2f", 100-100*v/max(top, 1), r.place(time.Duration((i+1)*each)*time.Second))
	}
	return chart{fmt.Sprintf("%s, 0 to %.0f", title, top), class, path.String() + "V100Z"}
}

// place is a time's distance from the left edge, in percent.
func (r *Report) place(at time.Duration) float64 {
	return math.Round(min(100*float64(at)/float64(max(r.Length, 1)), 100)*100) / 100
}

// lane is what happened at one member.
type lane struct {
	Member string
	Marks  []mark
}

type mark struct {
	Class, Title string
	Left, Width  float64
}

func (r *Report) lanes() (lanes []lane) {
	for _, m := range r.Members {
		l := lane{Member: m}
		for _, p := range r.Pauses {
			if p.Member == "" || p.Member == m {
				l.Marks = append(l.Marks, mark{"pause", r.clock(p.At) + ": pause of " + Length(p.Length), r.place(p.At), r.place(p.Length)})
			}
		}
		taken := map[mark]bool{} // marks in one place would hide each other
		point := func(member, class string, at time.Duration, text string) {
			if k := (mark{Class: class, Left: math.Round(r.place(at) * 5)}); member == m && !taken[k] {
				taken[k] = true
				l.Marks = append(l.Marks, mark{class, r.clock(at) + ": " + text, r.place(at), 0})
			}
		}
		for _, d := range r.Doubts {
			point(d.Member, "doubt", d.At, d.Code+", "+d.Outcome)
		}
		for _, f := range r.Findings.List {
			point(f.Member, "breach", f.At, f.Text)
		}
		lanes = append(lanes, l)
	}
	return lanes
}

func (r *Report) ticks() (ticks []string) {
	for i := range time.Duration(5) {
		ticks = append(ticks, r.Began.Add(r.Length*i/4).Format(time.TimeOnly))
	}
	return ticks
}
