// Package page draws the status page and the picture of a failover. It gets copies of all it shows, and asks nothing.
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
	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/survey"
	"fencepost/actors/frontend"
	"fencepost/actors/shard/story"
	"fencepost/internal/queries"
	"fencepost/internal/safetext"
)

// Assets are the files that a page loads.
//
//go:embed style.css live.js icon.svg
var Assets embed.FS

//go:embed findings.html page.html usage.html reads.html
var sources embed.FS

// templates are parsed when the first page is asked for.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{"picture": inline, "title": prose.Title, "summary": prose.Summary, "since": since, "sentence": sentence,
		"tone": tone, "whyPrimary": whyPrimary, "heading": prose.Heading, "commands": commands, "withUnit": withUnit,
		"duration": prose.Duration, "utc": prose.UTC, "lastWord": lastWord, "pause": pause, "queryID": show.QueryID, "percent": percent}).ParseFS(sources, "*.html"))
})

// Status is everything that a page shows.
type Status struct {
	Name, Version     string
	Root              string // the way from this page to the first one, so that a proxy may add a prefix
	At                time.Time
	Headline          string
	Findings          []*diagnosis.Finding // the most urgent first
	MoreFindings      int                  // that are left out
	Consoles          []string             // how to reach the admin console
	Member, BlindSpot string               // as in the diagnosis
	Problems          []string             // why a list is incomplete
	Shards            []Shard
	Stories           []story.Story   // newest first
	Fleet             []show.Row      // SHOW FLEET
	CannotJoin        map[string]bool // by member; their rows are those of an earlier run
	Charts            []Chart
	Pools             []Pool
	AllPools          int        // Pools may have fewer
	Reads             []show.Row // SHOW READS
	AllReads          int        // Reads may have fewer

	Texts, InFleet, Tracks bool         // statements may be shown; there is a fleet; track_queries
	Scope                  survey.Scope // of what follows
	Holders                []survey.Holder
	Queries                []queries.Row
	AllHolders, AllQueries int // these may have fewer
	Waiters                []frontend.WaiterRow
	AllWaiters             int // Waiters may have fewer
}

// Shard is a shard's row of SHOW SHARDS, its hosts in brief, its rows of SHOW REPLICATION, and its explanation.
type Shard struct {
	Row         show.Row
	Hosts       []diagnosis.Host
	Replication []show.Row
	Explanation []prose.Topic
}

// Pool has figures of SHOW POOLS and SHOW LATENCY, and charts.
type Pool struct {
	Database, User                      string
	Paused                              bool
	Active, Waiting, Leased, Idle, Size int
	IsCongested                         bool
	Extras                              int // connections of quick_pool_size, which Leased and Idle include
	MaxWait                             time.Duration
	P50, P99                            time.Duration // of queries; 0: not known
	Charts                              []template.HTML
}

// Render draws a page ("status", "pools", "holders", "queries", or "failover" for the first of Stories), or "live", the part of "status" that changes.
func Render(name string, s *Status) ([]byte, error) {
	var b bytes.Buffer
	err := templates().ExecuteTemplate(&b, name, s)
	return safetext.Bytes(b.Bytes()), err
}

// escape is for text in SVG, where a control character would make the whole file unreadable.
func escape(text string) string {
	return template.HTMLEscapeString(strings.Map(func(r rune) rune { return max(r, ' ') }, text))
}

func percent(share float64) string { return fmt.Sprintf("%.1f %%", 100*share) }
