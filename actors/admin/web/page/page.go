// Package page renders the status page and the picture of a failover. It is given copies of all the data that it shows, and queries nothing
// itself.
package page

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"strings"
	"sync"
	"time"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/humanize"
	"fencepost/actors/admin/introspect"
	"fencepost/actors/admin/show"
	"fencepost/actors/frontend"
	"fencepost/actors/shard/story"
	"fencepost/internal/querystats"
	"fencepost/internal/safetext"
)

// Assets are the files that a page loads.
//
//go:embed style.css live.js icon.svg
var Assets embed.FS

//go:embed findings.html page.html usage.html reads.html
var templateFiles embed.FS

// templates returns the page templates, which are parsed on first use.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{
		"picture":    inline,
		"title":      humanize.FailoverTitle,
		"summary":    humanize.FailoverClientImpact,
		"since":      formatOffsetInFailover,
		"sentence":   describeEvent,
		"tone":       severityColorClass,
		"whyPrimary": parsePrimaryReadReasons,
		"heading":    humanize.TopicHeading,
		"commands":   highlightCommands,
		"withUnit":   durationHTML,
		"duration":   humanize.Duration,
		"utc":        humanize.TimeInUTC,
		"lastWord":   describeLastProbe,
		"pause":      formatFailoverDuration,
		"queryID":    show.FormatQueryID,
		"percent":    formatPercent,
	}).ParseFS(templateFiles, "*.html"))
})

// Status is everything that a page shows.
type Status struct {
	Name, Version     string
	Root              string // the relative URL of the home page, so that a proxy may add a prefix
	At                time.Time
	Headline          string
	Findings          []*diagnosis.Finding // the most urgent first
	MoreFindings      int                  // the number of findings left out
	Consoles          []string             // how to reach the admin console
	Member, BlindSpot string               // see diagnosis.Diagnosis
	Problems          []string             // why a list is incomplete
	Shards            []Shard
	Stories           []story.Story   // failovers, newest first
	Fleet             []show.Row      // SHOW FLEET
	CannotJoin        map[string]bool // by member; if true, its row in Fleet describes an earlier process of that member
	Charts            []Chart
	Pools             []Pool
	AllPools          int        // the total; Pools may be truncated
	Reads             []show.Row // SHOW READS
	AllReads          int        // the total; Reads may be truncated

	// IsRedacted is set by Redact. The page then offers a login.
	IsRedacted bool
	// InFleet says that this process is in a fleet. Tracks is the setting track_queries.
	InFleet, Tracks        bool
	Scope                  introspect.ReportScope // applies to Holders and Queries
	Holders                []introspect.ConnectionHolder
	Queries                []querystats.ReportRow
	AllHolders, AllQueries int // the totals; Holders and Queries may be truncated
	Waiters                []frontend.WaiterRow
	AllWaiters             int // the total; Waiters may be truncated
}

// Shard holds a shard's row of SHOW SHARDS, a summary of its hosts, its rows of SHOW REPLICATION, and its explanation.
type Shard struct {
	Row         show.Row
	Hosts       []diagnosis.HostSummary
	Replication []show.Row
	Explanation []humanize.ShardExplanationSection
}

// Pool holds a pool's figures from SHOW POOLS and SHOW LATENCY, and its charts.
type Pool struct {
	Database, User                      string
	Paused                              bool
	Active, Waiting, Leased, Idle, Size int
	IsCongested                         bool
	Extras                              int // connections of quick_pool_size, which Leased and Idle include
	MaxWait                             time.Duration
	P50, P99                            time.Duration // percentiles of query time; 0 if unknown
	Charts                              []template.HTML
}

// Render executes the template with the given name. The pages are "status", "pools", "holders", "queries" and "failover", which shows the
// first entry of s.Stories. The name "live" renders only the part of "status" that changes.
func Render(name string, s *Status) ([]byte, error) {
	var b bytes.Buffer
	err := templates().ExecuteTemplate(&b, name, s)
	return safetext.SanitizeBytes(b.Bytes()), err
}

// escapeSVGText escapes text for HTML or SVG, and replaces control characters with spaces. A control character would make a whole SVG file
// unreadable.
func escapeSVGText(text string) string {
	return template.HTMLEscapeString(strings.Map(func(r rune) rune { return max(r, ' ') }, text))
}

func formatPercent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }
