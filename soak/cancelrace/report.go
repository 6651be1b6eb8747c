package cancelrace

import (
	"fmt"
	"io"
	"strings"
	"time"

	"fencepost/soak/rig/figures"
)

// Report is what a run has found.
type Report struct {
	Arm         string    `json:"arm"` // fencepost or control
	PostgreSQL  string    `json:"postgresql"`
	Began       time.Time `json:"began"`
	Seconds     float64   `json:"seconds"`
	Victims     int       `json:"victims"`
	Cancellers  int       `json:"cancellers"`
	PerCell     int       `json:"per_cell"`
	Total       int       `json:"total"`
	Cells       []*Cell   `json:"cells"`
	Sent        int64     `json:"cancels_sent_to_server"`
	Foreign     int64     `json:"foreign"`
	Missed      int64     `json:"missed"`
	Interrupted bool      `json:"interrupted"`
}

// Cell is what one pool size over one link has shown.
type Cell struct {
	Pool    int     `json:"pool"`
	DelayMS float64 `json:"delay_ms"` // each way
	Late    bool    `json:"late"`     // cancels that fail half-way or come after cancel_ack_timeout
	Target  int     `json:"target"`   // cancels to be sent
	Seconds float64 `json:"seconds"`
	Short   bool    `json:"short"` // its time was over before its cancels were sent

	Sent       int64 `json:"cancels_sent_to_server"` // as the relay counted them
	Requests   int64 `json:"cancel_requests"`        // to Fencepost
	Statements int64 `json:"victim_statements"`
	Rounds     int64 `json:"canceller_statements"`
	Hit        int64 `json:"cancelled_running"`
	Unstarted  int64 `json:"cancelled_unstarted"` // in the queue
	Untouched  int64 `json:"over_before"`
	OwnLater   int64 `json:"own_later_statement"` // hit a later statement of the client that had asked for the cancel
	Judged     int64 `json:"had_200_ms"`
	Missed     int64 `json:"missed"`
	Foreign    int64 `json:"foreign"`

	EffectP50 float64 `json:"effect_p50_ms"` // from the request to its 57014, links included
	EffectP99 float64 `json:"effect_p99_ms"`
	EffectMax float64 `json:"effect_max_ms"`

	Outcomes  map[string]float64 `json:"outcomes,omitempty"` // as Fencepost counts them
	LeaseMean float64            `json:"lease_mean_ms"`      // likewise
	Faults    []string           `json:"faults,omitempty"`
}

// excused reports whether a cell may be short: over a long link a pool of one serves few cancels a second.
func (c *Cell) excused() bool { return c.Pool == 1 && c.DelayMS >= 50 }

// Problems are the reasons why the run has failed, none if it passed. A control passes when it fails: each of its cells
// has to show foreign hits.
func (r *Report) Problems() (all figures.Problems) {
	all.If(r.Interrupted, "interrupted")
	for _, c := range r.Cells {
		name := c.name()
		if r.Arm == control {
			all.If(c.Foreign == 0, "%s: no foreign hit in %d cancels; the harness sees nothing", name, c.Sent)
			continue
		}
		all.If(c.Foreign > 0, "%s: %d foreign hits", name, c.Foreign)
		all.If(c.Missed > 0, "%s: %d cancels without effect", name, c.Missed)
		all.If(c.Short && !c.excused(), "%s: only %d of %d cancels in its time", name, c.Sent, c.Target)
		all.If(c.Judged == 0 && !c.Late, "%s: no statement had to be cancelled", name)
		for _, f := range c.Faults {
			all = append(all, name+": "+f)
		}
	}
	all.If(r.Arm != control && !r.Interrupted && r.Sent < int64(r.Total), "%d cancels in all, wanted %d", r.Sent, r.Total)
	return all
}

func (c *Cell) name() string {
	return setting{pool: c.Pool, delay: time.Duration(c.DelayMS * float64(time.Millisecond)), late: c.Late}.String()
}

// Table writes the cells for people.
func (r *Report) Table(w io.Writer) {
	fmt.Fprintf(w, "\n%s, PostgreSQL %s, %d victims, %d cancellers, %.0f s\n", r.Arm, r.PostgreSQL, r.Victims, r.Cancellers, r.Seconds)
	var short []string
	t := figures.Table{Head: []string{"cell", "sent", "foreign", "missed", "of", "hit", "queued", "over", "own", "victims", "p50 ms", "max ms"}, FirstNumber: 1}
	for _, c := range r.Cells {
		name := c.name()
		if c.Short {
			short = append(short, fmt.Sprintf("%s (%d of %d)", name, c.Sent, c.Target))
			name += " *"
		}
		t.Add(name, c.Sent, c.Foreign, c.Missed, c.Judged, c.Hit, c.Unstarted, c.Untouched, c.OwnLater,
			c.Statements, fmt.Sprintf("%.1f", c.EffectP50), fmt.Sprintf("%.1f", c.EffectMax))
	}
	t.Add("all", r.Sent, r.Foreign, r.Missed)
	fmt.Fprint(w, t.Text(""))
	if len(short) > 0 {
		fmt.Fprintf(w, "* its time was over before its cancels were sent: %s\n", strings.Join(short, "; "))
	}
	fmt.Fprintln(w, r.Problems().Verdict())
}
