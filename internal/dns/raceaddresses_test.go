package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

var (
	errRefused = errors.New("refused")
	errDenied  = errors.New("denied")
)

// server is what an attempt meets at an address. The zero value accepts at once.
type server struct {
	delay time.Duration
	err   error
}

func connectorTo(servers map[string]server) Connector[string] {
	return Connector[string]{
		Open: func(ctx context.Context, address string) (string, error) {
			ip, _, _ := net.SplitHostPort(address)
			select {
			case <-time.After(servers[ip].delay):
				return ip, servers[ip].err
			case <-ctx.Done():
				return "", ctx.Err()
			}
		},
		Close:         func(string) {},
		FallbackDelay: 2 * time.Second,
		IsFatalError:  func(err error) bool { return errors.Is(err, errDenied) },
	}
}

// connect tells the outcome of one connection that has 15 s.
func connect(t *testing.T, k Connector[string], c *Cache) string {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	began := time.Now()
	outcome, err := k.Connect(ctx, c, "db", "5432")
	if err != nil {
		outcome = strings.ReplaceAll(err.Error(), "\n", ", ")
	}
	return fmt.Sprint(outcome, " after ", time.Since(began))
}

func TestConnect(t *testing.T) {
	const a, b = "10.0.0.1", "10.0.0.2"
	dead := server{delay: time.Hour}
	for name, tc := range map[string]struct {
		addrs   string
		servers map[string]server
		want    []string // of successive connections
	}{
		"addresses take turns":    {b + " " + a, nil, []string{a + " after 0s", b + " after 0s", a + " after 0s"}},
		"the other family waits":  {a + " fd00::1", nil, []string{a + " after 0s", a + " after 0s"}},
		"the other family serves": {a + " fd00::1", map[string]server{a: {err: errRefused}}, []string{"fd00::1 after 0s"}},
		"one drops packets":       {a + " " + b, map[string]server{a: dead}, []string{b + " after 2s", b + " after 0s", b + " after 0s"}},
		"one refuses":             {a + " " + b, map[string]server{a: {err: errRefused}}, []string{b + " after 0s"}},
		"a late one goes on":      {a + " " + b, map[string]server{a: {delay: 4 * time.Second}, b: dead}, []string{a + " after 4s"}},
		"a denial is final":       {a + " " + b, map[string]server{a: {err: errDenied}}, []string{"denied after 0s", b + " after 0s", "denied after 0s"}},
		"all refuse":              {a + " " + b, map[string]server{a: {err: errRefused}, b: {err: errRefused}}, []string{"refused, refused after 0s", "refused, refused after 0s"}},
		"the only one is dead":    {a, map[string]server{a: dead}, []string{"context deadline exceeded after 15s"}},
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, tc.addrs, func(t *testing.T, _ *zone, c *Cache) {
				for i, want := range tc.want {
					if got := connect(t, connectorTo(tc.servers), c); got != want {
						t.Errorf("connection %d: got %s, want %s", i+1, got, want)
					}
				}
			})
		})
	}
}

func TestFailedAddressGetsItsTurnAgain(t *testing.T) {
	withCache(t, "10.0.0.1 10.0.0.2", func(t *testing.T, _ *zone, c *Cache) {
		connect(t, connectorTo(map[string]server{"10.0.0.1": {err: errRefused}}), c)
		time.Sleep(failedAddressPenalty + time.Second)
		got := connect(t, connectorTo(nil), c) + ", " + connect(t, connectorTo(nil), c)
		if !strings.Contains(got, "10.0.0.1") {
			t.Error(got)
		}
	})
}

func TestSurplusConnectionIsClosed(t *testing.T) {
	withCache(t, "10.0.0.1 10.0.0.2", func(t *testing.T, _ *zone, c *Cache) {
		var closed atomic.Int64
		k := connectorTo(nil)
		k.Open = func(_ context.Context, address string) (string, error) {
			time.Sleep(4 * time.Second)
			return address, nil
		}
		k.Close = func(string) { closed.Add(1) }
		connect(t, k, c)
		time.Sleep(time.Minute)
		if closed.Load() != 1 {
			t.Errorf("%d connections were closed", closed.Load())
		}
	})
}
