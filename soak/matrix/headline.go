package matrix

import (
	"fmt"

	"fencepost/soak/matrix/arm"
	"fencepost/soak/rig/figures"
)

// headlineFile is where the comparison is kept.
const headlineFile = "comparison.md"

// compared are the arms that somebody may run, by the names that pages give them.
var compared = []struct{ arm, title string }{
	{arm.Fencepost, "Fencepost"}, {arm.Smallest, "Fencepost with the smallest file"},
	{arm.INI, "Fencepost with a `pgbouncer.ini`"}, {arm.Resolve, "Fencepost with `resolve_commits`"},
	{arm.Balanced, "HAProxy and PgBouncer"}, {arm.Fixed, "PgBouncer"}, {arm.Direct, "driver alone"},
}

// headline compares the arms in one table of Markdown, by kind of event and in all; "" if none was played.
func (r *Report) headline(o *Options) string {
	t := figures.Table{FirstNumber: 2, Head: []string{"event", "through", "runs", "writes", "wrong binds", "lost", "doubled",
		"errors: safe to repeat", "unknown", "no primary, ms", "pause beyond that: median, ms", "longest, ms"}}
	rows := func(title string, events ...string) {
		for _, c := range compared {
			s := r.sum(c.arm, events...)
			if s.cells == 0 {
				continue
			}
			t.Add(title, c.title, s.cells, s.Writes, s.WrongBinds, s.Lost, s.Doubled,
				s.safeErrors(), s.Unknown, fmt.Sprintf("%.0f", s.NoWriter/float64(s.cells)), typicalPause(s), spread(unavailable, 100)(s))
			title = ""
		}
	}
	for _, e := range o.Events {
		rows("`"+e+"`", e)
	}
	rows("all", o.Events...)
	if len(t.Rows) == 0 {
		return ""
	}
	return t.Markdown()
}

// typicalPause is the median over all clients. Those that were never served again count, or an arm would look quick by losing them.
func typicalPause(s *summary) string {
	switch served := float64(len(s.Unavailable)); {
	case s.measured == 0:
		return "-"
	case float64(s.Never) >= served:
		return "never"
	default:
		return fmt.Sprintf("%.0f", figures.Quantile(s.Unavailable, (served+float64(s.Never))/2/served))
	}
}
