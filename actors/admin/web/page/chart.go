package page

import (
	"fmt"
	"html/template"
	"math"
	"strconv"
	"time"

	"fencepost/actors/admin/humanize"
)

// Series is one figure of a Point.
type Series int

// The series. Those from Wait on are upper bounds in seconds.
const (
	Clients Series = iota
	Transactions
	Wait
	QueryP99
	QueryP50
	allSeries
)

var seriesNames = [allSeries]string{"Clients", "Transactions per second", "Longest wait", "Query time, p99", "Query time, p50"}

// Point is what a pool did between two samples, and its clients at the second one.
type Point struct {
	From, To int32 // seconds since the first sample
	Values   [allSeries]float32
}

// Chart is a drawn series.
type Chart struct {
	Name, Last, Peak, Span string
	SVG                    template.HTML
}

func (s Series) format(v float32) string {
	switch {
	case s >= Wait && v == 0:
		return "–"
	case s >= Wait:
		return "≤ " + humanize.Duration(time.Duration(math.Round(float64(v)*1e6))*time.Microsecond)
	case v < 10:
		return fmt.Sprintf("%.2g", v)
	}
	return fmt.Sprintf("%.0f", v)
}

// Draw draws points that end at the right edge, over span seconds. A column shows the highest of its points, so that no peak is lost.
func Draw(points []Point, s Series, span int32) Chart {
	const columns, height = 120, 30
	if len(points) == 0 {
		return Chart{Name: seriesNames[s], Last: "–"}
	}
	last := points[len(points)-1]
	column := func(t int32) int { return max(columns-int(last.To-t)*columns/int(span), 0) }
	var tops [columns]float32
	var peak float32
	for _, p := range points {
		peak = max(peak, p.Values[s])
		for i := max(min(column(p.From), column(p.To)-1), 0); i < column(p.To); i++ {
			tops[i] = max(tops[i], p.Values[s])
		}
	}
	var path []byte
	first, level := min(column(points[0].From), columns-1), -1
	for i := first; i < columns; i++ {
		if y := height - int(tops[i]/max(peak, 1e-9)*(height-2)); y != level {
			move, rise := byte('H'), byte('V')
			if i == first {
				move, rise = 'M', ' '
			}
			path = strconv.AppendInt(append(path, move), int64(i), 10)
			path, level = strconv.AppendInt(append(path, rise), int64(y), 10), y
		}
	}
	c := Chart{Name: seriesNames[s], Last: s.format(last.Values[s]), Peak: s.format(peak), Span: humanize.Duration(time.Duration(span) * time.Second)}
	c.SVG = template.HTML(fmt.Sprintf(`<svg class="chart" role="img" viewBox="0 0 120 31" preserveAspectRatio="none"><title>%s: last %s, peak %s</title>`+
		`<path class="area" d="%sH120V31H%dz"/><path d="%[4]sH120"/></svg>`, c.Name, c.Last, c.Peak, path, first))
	return c
}
