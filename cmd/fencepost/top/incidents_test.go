package top

import (
	"cmp"
	"flag"
	"html"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gdamore/tcell/v3/color"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/show"
	"fencepost/actors/admin/web"
	"fencepost/actors/admin/web/page"
	"fencepost/test/kit/incident"
)

var shrink = flag.Bool("shrink", false, "rewrite the recorded incidents without what the diagnosis does not need")

// Each recorded incident is drawn by the page, its plain text, explain and top. All must begin with the expected headline and step.
// docs/dev/testing.md says how to add one.
func TestIncidentsInEveryView(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("../../../test/incidents/*.json")
	if len(files) == 0 {
		t.Fatal("there are no incidents")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			if *shrink {
				incident.Shrink(t, file)
			}
			want := incident.Read(t, file)
			d := diagnosis.Diagnose(want.Survey)
			pageShows(t, want, d)
			plainTextShows(t, want, d)
			explainShows(t, want, d)
			topShows(t, want, d)
		})
	}
}

func pageShows(t *testing.T, want *incident.Incident, d *diagnosis.Diagnosis) {
	var status page.Status
	status.FillFromDiagnosis(want.Survey, d)
	body, err := page.Render("status", &status)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("<code>", "", "</code>", "").Replace(string(body))
	same(t, "the page's headline", html.UnescapeString(find(text, `<h1[^>]*>(.*?)<`)), want.Headline)
	same(t, "the page's first step", html.UnescapeString(find(text, `<li>(.*?)<`)), want.FirstStep)
	for _, words := range want.PageSays {
		same(t, "how often the page says "+words, strconv.Itoa(strings.Count(text, words)), "1")
	}
	severityOfClass := map[string]string{"writes": "ok", "doubted": "warning", "away": "critical"}
	same(t, "the page's colour", severityOfClass[find(text, `"card finding (\w+)`)], want.Severity)
}

func plainTextShows(t *testing.T, want *incident.Incident, d *diagnosis.Diagnosis) {
	text := web.PlainTextStatus(d, "1")
	same(t, "the plain text's headline", find(text, `^(.*?)\n.*What to do`), want.Problem())
	same(t, "the plain text's member", find(text, `as this member \((.*?)\) sees`), d.Member)
	same(t, "the plain text's first step", find(text, `\n  1\. (.*?)\n`), want.FirstStep)
}

func explainShows(t *testing.T, want *incident.Incident, d *diagnosis.Diagnosis) {
	const unwrapped = 10000
	text := strings.Join(formatExplanation(rowsOf(show.ExplanationsTable(d)), unwrapped), "\n")
	same(t, "explain's headline", find(text, `^\nShard \S+\n\nWhat is wrong\n(.*?)\.\n`), want.Problem())
	same(t, "explain's first step", find(text, `What to do\n  - (.*?)\n`), cmp.Or(want.FirstStep, "Nothing."))
	for _, words := range want.Says {
		if !strings.Contains(text, words) {
			t.Errorf("explain does not say %q:%s", words, text)
		}
	}
	for _, words := range want.Never {
		if strings.Contains(text, words) {
			t.Errorf("explain says %q:%s", words, text)
		}
	}
}

func topShows(t *testing.T, want *incident.Incident, d *diagnosis.Diagnosis) {
	m := &model{address: "m1", findings: rowsOf(show.FindingsTable(d))}
	lines := m.renderScreen(100, 30)
	var screen string
	for _, l := range lines {
		screen += l.text + "\n"
	}
	same(t, "top's first lines", find(screen, `^(.*?)\n(?:Run fencepost explain for|Fencepost m1)`), want.Headline+" "+want.FirstStep)
	severityOfColour := map[color.Color]string{color.Green: "ok", color.Olive: "warning", color.Red: "critical"}
	same(t, "top's colour", severityOfColour[lines[0].style.GetForeground()], want.Severity)
	same(t, "top's member", find(screen, `This member \((.*?)\) sees`), d.Member)
	same(t, "top's height", strconv.Itoa(len(lines)), "30")
}

func rowsOf(table *show.Table) (rows []row) {
	for _, r := range table.RowMaps() {
		rows = append(rows, row(r))
	}
	return rows
}

// find returns the first group of the first match, or "".
func find(text, pattern string) string {
	if match := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(text); match != nil {
		return match[1]
	}
	return ""
}

// same ignores where lines are wrapped.
func same(t *testing.T, what, got, want string) {
	t.Helper()
	if !slices.Equal(strings.Fields(got), strings.Fields(want)) {
		t.Errorf("%s:\n got %s\nwant %s", what, got, want)
	}
}
