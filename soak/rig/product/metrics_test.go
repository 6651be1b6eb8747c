package product

import (
	"fmt"
	"testing"

	"fencepost/soak/rig/try"
)

func TestMetrics(t *testing.T) {
	m, err := ParseMetrics("# HELP x y\nfencepost_pool_servers{database=\"tx\",user=\"alice\",state=\"idle\"} 2\n" +
		"fencepost_pool_servers{database=\"tx\",user=\"bob\",state=\"idle\"} 3\nfencepost_pool_servers_other 9\ngo_goroutines 1.2e+01\n")
	try.Must(t, err)
	if got := m.Sum("fencepost_pool_servers", `database="tx"`); got != 5 {
		t.Errorf("sum %v", got)
	}
	if got := m.Sum("fencepost_pool_servers", `database="tx"`, `user="bob"`); got != 3 {
		t.Errorf("sum of bob %v", got)
	}
	if got := m.Sum("go_goroutines"); got != 12 || m.Has("nothing") || !m.Has("go_goroutines") {
		t.Errorf("goroutines %v", got)
	}
	if _, err := ParseMetrics("x y z\n"); err == nil {
		t.Error("accepted what is no metric")
	}
}

// An event loop that stood still is an error, unless it went on soon: then the machine was busy.
func TestErrors(t *testing.T) {
	still, on := `{"level":"error","time":"2026-01-01T00:00:0%d.000Z","message":"an event loop stands still"}`, `{"level":"info","time":"2026-01-01T00:00:%d.000Z","message":"the event loop goes on"}`
	for _, c := range []struct {
		log string
		bad bool
	}{{fmt.Sprintf(still, 1), true}, {fmt.Sprintf(still+"\n"+on, 1, 10), false}, {fmt.Sprintf(still+"\n"+on, 1, 11), true}, {"panic: x", true}} {
		if err := Errors("x", c.log); (err != nil) != c.bad {
			t.Errorf("%s: %v", c.log, err)
		}
	}
}
