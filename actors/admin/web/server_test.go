package web

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/admin/web/page"
	"fencepost/internal/config"
	"fencepost/soak/rig/poll"
)

// settled is a process of which only the settings are asked.
type settled struct {
	admin.ProcessControl
	config *config.Config
}

func (p settled) Config() *config.Config { return p.config }

func TestIsLoopback(t *testing.T) {
	for addr, want := range map[string]bool{"127.0.0.1:1": true, "127.3.4.5:1": true, "[::1]:1": true, "0.0.0.0:1": false, "[::]:1": false, "192.0.2.1:1": false} {
		a, err := net.ResolveTCPAddr("tcp", addr)
		if err != nil || isLoopback(a) != want {
			t.Errorf("%s: %v, %v", addr, isLoopback(a), err)
		}
	}
}

// Two processes can share the port when told so, and only then; after Stop nothing listens.
func TestStartAndStop(t *testing.T) {
	p := settled{config: &config.Config{}}
	a := NewServer(p, zerolog.Nop())
	if err := a.Listen("127.0.0.1:0", true); err != nil {
		t.Fatal(err)
	}
	a.Serve()
	addr := a.Addr().String()
	b := NewServer(p, zerolog.Nop())
	if err := b.Listen(addr, false); err == nil {
		t.Error("the port was shared without so_reuseport")
	}
	b = NewServer(p, zerolog.Nop())
	if err := b.Listen(addr, true); err != nil {
		t.Error(err)
	}
	b.Serve()
	resp, err := http.Get("http://" + addr + "/debug/pprof/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	resp.Body.Close()
	if resp.StatusCode != http.StatusUnauthorized {
		t.Errorf("a profile without a login: %d", resp.StatusCode)
	}
	http.DefaultClient.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(context.Background(), poll.Patience)
	defer cancel()
	for _, s := range []*Server{a, b} {
		if err := s.Stop(ctx); err != nil {
			t.Error(err)
		}
	}
	if c, err := net.Dial("tcp", addr); err == nil {
		c.Close()
		t.Error("still listens")
	}
	unserved := NewServer(p, zerolog.Nop())
	if err := errors.Join(unserved.Listen(addr, false), unserved.Stop(ctx)); err != nil {
		t.Error(err)
	}
	if c, err := net.Dial("tcp", addr); err == nil {
		c.Close()
		t.Error("listens without Serve, after Stop")
	}
	none := NewServer(p, zerolog.Nop())
	if err := none.Listen("", false); err != nil || none.Addr() != nil || none.Stop(ctx) != nil {
		t.Errorf("without an address: %v", err)
	}
}

// A client that sends nothing does not keep Stop waiting beyond its limit.
func TestTimedStopCutsOff(t *testing.T) {
	s := NewServer(settled{}, zerolog.Nop())
	if err := s.Listen("127.0.0.1:0", false); err != nil {
		t.Fatal(err)
	}
	s.Serve()
	c, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Write([]byte("GET / HTTP/1.1\r\nHost: x\r\n")); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 200*time.Millisecond)
	defer cancel()
	began := time.Now()
	_ = s.Stop(ctx)
	if took := time.Since(began); took > 3*time.Second {
		t.Errorf("Stop took %v", took)
	}
}

// Addr is the address the server listens on, nil before Listen.
func (s *Server) Addr() net.Addr {
	if s.listener == nil {
		return nil
	}
	return s.listener.Addr()
}

// versioned is a process without a fleet, of which only the settings and the version are asked.
type versioned struct{ settled }

func (versioned) Version() string { return "test" }

func (versioned) Fleet() *actor.PID { return nil }

// Only one request at a time collects a list. One that panics must not keep the later ones out.
func TestListPageIsServedAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewServer(versioned{settled{config: &config.Config{}}}, zerolog.Nop())
		isBroken := true
		handler := answerPanics(s.listPageHandler("holders", "Holders", maxListedHolders, func(context.Context, *page.Status, int) {
			if isBroken {
				panic("broken")
			}
		}))
		for _, want := range []int{http.StatusInternalServerError, http.StatusOK} {
			answer := httptest.NewRecorder()
			handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/holders", nil))
			if answer.Code != want {
				t.Errorf("status %d, want %d: %s", answer.Code, want, answer.Body)
			}
			isBroken = false
		}
	})
}
