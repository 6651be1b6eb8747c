package main

import (
	"context"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"fencepost/soak/demo"
	"fencepost/soak/rig/poll"
	"fencepost/soak/rig/product"
	"fencepost/soak/rig/try"
)

// The demo kills its primary and promotes a standby, the clients go on at the new one and what they noticed is said, a
// second failover can be asked for, and nothing is left behind.
func TestDemo(t *testing.T) {
	program, err := product.Build(t.Context(), product.Prebuilt(), t.TempDir())
	try.Must(t, err)
	before := demoFolders(t)
	ctx, end := context.WithTimeout(t.Context(), 4*poll.Patience) // a start, two failovers and the end
	defer end()
	again := make(chan struct{}, 1)
	out := &demoOutput{}
	watched := make(chan struct{})
	go func() { // ends with ctx
		defer close(watched)
		asked := false
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			switch strings.Count(out.String(), "is a standby of") {
			case 1:
				if !asked {
					asked = true
					checkDemoLogins(t, out.String())
					again <- struct{}{}
				}
			case 2:
				end()
			}
			<-tick.C
		}
	}()
	err = demo.Run(ctx, demo.Options{Out: out, Port: 6432, Clients: 8, Program: program, Failover: time.Second, Again: again})
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	end()
	<-watched
	for _, want := range []string{"In 1s the primary will be killed", "Press Enter", "SHOW FLEET", "a fleet of 3", "turns on resolve_commits", "Stopping PostgreSQL"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("it does not say %q:\n%s", want, out)
		}
	}
	if !regexp.MustCompile(`reads, +\d+% standby`).MatchString(out.String()) {
		t.Errorf("it shows no share of reads on standbys:\n%s", out)
	}
	noticed := regexp.MustCompile(`longest pause +(\S+) +(\S+)`).FindAllStringSubmatch(out.String(), -1)
	if len(noticed) != 2 {
		t.Fatalf("it says %d times what clients noticed, want 2:\n%s", len(noticed), out)
	}
	for _, n := range noticed {
		for k, pause := range n[1:] {
			if d, err := time.ParseDuration(pause); err != nil || d <= 0 || k == 0 && d < demo.Detection || d > 30*time.Second {
				t.Errorf("%s paused for %s", []string{"writers", "readers"}[k], pause)
			}
		}
	}
	if wide := regexp.MustCompile(`[^/\n]{81}`).FindString(out.String()); wide != "" { // a path may be longer
		t.Errorf("a line is wider than the terminal: %s", wide)
	}
	if after := demoFolders(t); after != before {
		t.Errorf("folders before: %s, after: %s", before, after)
	}
}

// checkDemoLogins tries the login that a running demo has printed, and that of its application.
func checkDemoLogins(t *testing.T, printed string) {
	said := regexp.MustCompile(`http://(\S+)/login\n +user (\w+), password (\w+)`).FindStringSubmatch(printed)
	if said == nil {
		t.Errorf("it does not say how to log in:\n%s", printed)
		return
	}
	member := product.Fencepost{HTTP: said[1], Login: url.UserPassword(said[2], said[3])}
	if _, err := member.Get(t.Context(), "/login"); err != nil {
		t.Errorf("the printed login: %v", err)
	}
	member.Login = url.UserPassword("app", "demo")
	if _, err := member.Get(t.Context(), "/login"); err == nil {
		t.Error("the application's user may use the console")
	}
}

// demoFolders are those that a demo makes, for itself.
func demoFolders(t *testing.T) string {
	t.Helper()
	list, err := filepath.Glob(filepath.Join(os.TempDir(), "fencepost-demo-*"))
	try.Must(t, err)
	return strings.Join(list, " ")
}

type demoOutput struct {
	mu sync.Mutex // guards b
	b  strings.Builder
}

func (o *demoOutput) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *demoOutput) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}
