package main

import (
	"fmt"
	"math"

	"fencepost/soak/rig/figures"
)

// The aims. Each is an upper bound for a figure of Fencepost.
const (
	maxGrowthMB       = 100
	maxWaitMS         = 50
	maxCalmPercent    = 2
	maxWriteRatio     = 1.1
	maxLeftoversRatio = 1.2 // The cost should be the same. The rest is room for noise.
	// maxCreateTableMS applies to a database with at most createTableTenants tenants.
	maxCreateTableMS   = 50
	createTableTenants = 500
	// noAim stands for the aim of a figure that is only shown.
	noAim = math.MaxFloat64
)

// unit is the format of a figure.
type unit string

const (
	count        unit = "%.0f"
	megabytes    unit = "%.1f MB"
	milliseconds unit = "%.2f ms"
	microseconds unit = "%.0f µs"
	percent      unit = "%.2f %%"
	ratio        unit = "%.2f x"
)

func (u unit) format(value float64) string { return fmt.Sprintf(string(u), value) }

// report is the table of one scenario. It adds missed aims to the problems of the whole run.
type report struct {
	scenario string
	table    figures.Table
	problems *figures.Problems
}

func newReport(scenario string, problems *figures.Problems) *report {
	table := figures.Table{Head: []string{"figure", "Fencepost", "PgBouncer", "at most", "verdict"}, FirstNumber: 1}
	return &report{scenario: scenario, table: table, problems: problems}
}

// add adds a figure that only Fencepost has.
func (r *report) add(name string, u unit, value, aim float64) { r.addRow(name, u, value, "", aim) }

// compare adds a figure that both poolers have.
func (r *report) compare(name string, u unit, fencepost, pgbouncer, aim float64) {
	r.addRow(name, u, fencepost, u.format(pgbouncer), aim)
}

func (r *report) addRow(name string, u unit, value float64, pgbouncer string, aim float64) {
	if aim == noAim {
		r.table.Add(name, u.format(value), pgbouncer, "", "")
		return
	}
	isMet := value <= aim
	verdict := "MISSED"
	if isMet {
		verdict = "met"
	}
	r.table.Add(name, u.format(value), pgbouncer, u.format(aim), verdict)
	r.problems.Unless(isMet, "%s: %s: %s, but the aim is at most %s", r.scenario, name, u.format(value), u.format(aim))
}
