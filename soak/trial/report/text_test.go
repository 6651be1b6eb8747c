package report

import (
	"strings"
	"testing"
	"time"
)

func TestALateOutageIsShown(t *testing.T) {
	r := &Report{Length: time.Hour}
	for i := range 300 {
		r.Pauses = append(r.Pauses, Pause{At: time.Duration(i) * time.Second, Length: 300 * time.Millisecond, Ended: true})
	}
	r.Pauses[250] = Pause{At: 250 * time.Second, Length: 42 * time.Second, Ended: true, From: "old", To: "new"}
	text := r.Text()
	for _, want := range []string{"old → new", "the 100 longest of 300", "The longest pause lasted 42.00 s, from 00:04:10.000"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%.500s", want, text)
		}
	}
}
