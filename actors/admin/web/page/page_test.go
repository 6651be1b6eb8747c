package page

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"fencepost/actors/admin/diagnosis"
	"fencepost/actors/admin/show"
	"fencepost/actors/shard/story"
	"fencepost/internal/reads"
)

func TestEveryReasonForThePrimaryHasWords(t *testing.T) {
	for name := range new(reads.Counts).OnPrimaryByReason() {
		if readReasons[name] == "" {
			t.Errorf("%s has no words", name)
		}
	}
}

func TestTimeLineFitsAPhone(t *testing.T) {
	began := time.Now()
	s := story.Story{Began: began, Lost: began, Elected: began.Add(5 * time.Second), FirstWrite: began.Add(5 * time.Second)}
	_, narrow, _ := strings.Cut(string(inline(s, "m1", began)), `class="picture narrow"`)
	if !strings.Contains(narrow, ">elected<") {
		t.Fatalf("no election in %q", narrow)
	}
	shareBeforeAnchor := map[string]float64{"end": 1, "middle": 0.5}
	for _, text := range regexp.MustCompile(`<text x="([^"]+)"[^>]*?(end|middle)?">([^<]*)`).FindAllStringSubmatch(narrow, -1) {
		x, _ := strconv.ParseFloat(text[1], 64)
		length := float64(len(text[3])) * letter
		if start := x - shareBeforeAnchor[text[2]]*length; start < 0 || start+length > phone.width {
			t.Errorf("%q reaches from %.0f to %.0f", text[3], start, start+length)
		}
	}
}

func TestFleetTableMarksTheMemberThatSuffers(t *testing.T) {
	found := []*diagnosis.Finding{{}, {Members: []string{"m2"}}}
	member := func(name string) show.Row {
		return show.Row{"member": name, "round_trip_ms": "1", "last_heard_ms": "1"}
	}
	html, err := Render("section of the fleet", &Status{Findings: found, Fleet: []show.Row{member("m1"), member("m2")}})
	first, second, _ := strings.Cut(string(html), ">m2<")
	if err != nil || strings.Contains(first, "#finding") || !strings.Contains(second, "#finding-1") {
		t.Errorf("%v in %s", err, html)
	}
}
