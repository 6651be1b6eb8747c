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

	"fencepost/actors/shard/story"
)

// Assets are the files that a page loads.
//
//go:embed style.css live.js icon.svg
var Assets embed.FS

//go:embed page.html
var source string

// templates are parsed when the first page is asked for.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(template.FuncMap{"picture": inline, "title": Title, "summary": Summary, "since": since, "sentence": sentence,
		"duration": Duration, "utc": UTC, "lastWord": lastWord, "pause": pause}).Parse(source))
})

// Status is everything that a page shows.
type Status struct {
	Name, Version string
	Root          string // the way from this page to the first one, so that a proxy may add a prefix
	At            time.Time
	Headline      string
	Tone          story.Tone
	Problems      []string // of the process
	Shards        []Shard
	Stories       []story.Story // newest first
	Fleet         []Row         // SHOW FLEET
	Charts        []Chart
	Pools         []Pool
	AllPools      int // Pools may have fewer
}

// Row is a row of the console by column; NULL is "".
type Row map[string]string

// Shard is a shard's row of SHOW SHARDS, its rows of SHOW REPLICATION, and its explanation.
type Shard struct {
	Row         Row
	Tone        story.Tone
	Hosts       []Row
	Explanation []Topic
}

// Topic is a part of an explanation.
type Topic struct {
	Name      string
	Sentences []string
}

// Pool has figures of SHOW POOLS and SHOW LATENCY, and charts.
type Pool struct {
	Database, User                      string
	Paused                              bool
	Active, Waiting, Leased, Idle, Size int
	MaxWait                             time.Duration
	P50, P99                            time.Duration // of queries; 0: not known
	Charts                              []template.HTML
}

// Render draws a page ("status", "pools", or "failover" for the first of Stories), or "live", the part of "status" that changes.
func Render(name string, s *Status) ([]byte, error) {
	var b bytes.Buffer
	err := templates().ExecuteTemplate(&b, name, s)
	return b.Bytes(), err
}

// Duration writes d for people, with three digits.
func Duration(d time.Duration) string {
	switch {
	case d <= 0:
		return "0"
	case d < 999*time.Microsecond:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d < 999*time.Millisecond:
		return fmt.Sprintf("%.3g ms", d.Seconds()*1000)
	case d < 2*time.Minute:
		return fmt.Sprintf("%.3g s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.3g min", d.Minutes())
	}
	return fmt.Sprintf("%.1f h", d.Hours())
}

// UTC writes a time so that it means the same to every reader.
func UTC(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// Count writes a number with its noun.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// escape is for text in SVG, where a control character would make the whole file unreadable.
func escape(text string) string {
	return template.HTMLEscapeString(strings.Map(func(r rune) rune { return max(r, ' ') }, text))
}
