package tracing

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"fencepost/internal/dns"
	"fencepost/internal/guard"
	"fencepost/internal/loglimit"
)

const (
	// The queue is sent once a second. Clients can fill only a part of it: a failover's spans come when most clients wait.
	queued, queuedForClients = 1024, 200

	postLimit, stopLimit = 5 * time.Second, time.Second
	maxAnswer            = 1 << 20 // bytes
)

// Config is what a Tracer is made of.
type Config struct {
	Endpoint  string        // trace_endpoint
	Wait      time.Duration // trace_wait
	Resource  Attributes    // of the process
	Log       zerolog.Logger
	Transport http.RoundTripper // nil: net/http's default, with the lookups of package dns
}

// Tracer queues spans and sends each at most once. Only Stop blocks. Safe for any goroutine.
type Tracer struct {
	config        Config
	queue         chan *Span
	sent, dropped atomic.Uint64
	stop, stopped chan struct{}
	abort         context.CancelFunc
	failureLine   loglimit.Limiter // of the goroutine that sends
}

// Start returns a Tracer that runs until Stop; nil without an endpoint.
func Start(c Config) *Tracer {
	if c.Endpoint == "" {
		return nil
	}
	if c.Transport == nil {
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.DialContext = dns.Dial // A lookup may need longer than postLimit.
		c.Transport = transport
	}
	ctx, abort := context.WithCancel(context.Background())
	t := &Tracer{config: c, queue: make(chan *Span, queued), stop: make(chan struct{}), stopped: make(chan struct{}), abort: abort}
	guard.Go(guard.LogOnly, func() {
		defer close(t.stopped)
		guard.RunRestartOnPanic(t.stop, func() { t.run(ctx) })
	})
	return t
}

// Slow reports whether a wait deserves a span.
func (t *Tracer) Slow(wait time.Duration) bool { return wait >= t.config.Wait }

// Admits reports whether there is room for a span that a client caused; if not, the span counts as dropped. t may be nil.
func (t *Tracer) Admits() bool {
	if t != nil && len(t.queue) >= queuedForClients {
		t.dropped.Add(1)
		return false
	}
	return t != nil
}

// Send queues a span, which it then owns, and returns its name for its children.
func (t *Tracer) Send(s Span) Context {
	if s.Parent.Trace == [16]byte{} {
		binary.BigEndian.PutUint64(s.Parent.Trace[:], rand.Uint64())
		binary.BigEndian.PutUint64(s.Parent.Trace[8:], rand.Uint64())
	}
	binary.BigEndian.PutUint64(s.id[:], rand.Uint64())
	select {
	case t.queue <- &s:
	default:
		t.dropped.Add(1)
	}
	return Context{s.Parent.Trace, s.id}
}

// Counts are the spans that the endpoint took, and the others. t may be nil.
func (t *Tracer) Counts() (sent, dropped uint64) {
	if t == nil {
		return 0, 0
	}
	return t.sent.Load(), t.dropped.Load()
}

// Stop sends what is queued, for a second at most. It is called once. t may be nil.
func (t *Tracer) Stop() {
	if t == nil {
		return
	}
	close(t.stop)
	defer guard.AfterFunc(guard.LogOnly, stopLimit, t.abort).Stop()
	<-t.stopped
}

func (t *Tracer) run(ctx context.Context) {
	for last := false; !last; {
		select {
		case <-time.After(time.Second):
		case <-t.stop:
			last = true
		}
		spans := make([]object, len(t.queue))
		for i := range spans {
			spans[i] = (<-t.queue).otlp()
		}
		if len(spans) == 0 {
			continue
		}
		taken, err := t.post(ctx, spans)
		t.sent.Add(uint64(taken))
		if dropped := t.dropped.Add(uint64(len(spans) - taken)); err != nil {
			if _, due := t.failureLine.ShouldLog(time.Now()); due {
				t.config.Log.Warn().Err(err).Uint64("dropped_spans", dropped).Msg("trace_endpoint does not take spans")
			}
		}
	}
}

// post returns how many spans the endpoint took, and why not all.
func (t *Tracer) post(ctx context.Context, spans []object) (taken int, _ error) {
	body, err := json.Marshal(object{"resourceSpans": []object{{"resource": object{"attributes": t.config.Resource.otlp()},
		"scopeSpans": []object{{"scope": object{"name": "fencepost"}, "spans": spans}}}}})
	if err != nil {
		return 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, t.config.Endpoint, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	request.Header.Set("Content-Type", "application/json")
	client := http.Client{Transport: t.config.Transport, Timeout: postLimit,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }} // a login page's 200 is no success
	answer, err := client.Do(request)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	switch {
	case answer.StatusCode/100 != 2:
		return 0, errors.New(answer.Status)
	case err != nil:
		return 0, err
	}
	return accepted(text, len(spans))
}

// accepted reads OTLP's partial success: a status of 200 that rejects some spans.
func accepted(answer []byte, spans int) (int, error) {
	var report struct {
		PartialSuccess struct {
			RejectedSpans json.Number // a string by the protocol, a number from some collectors
			ErrorMessage  string
		}
	}
	_ = json.Unmarshal(answer, &report) // any other body adds nothing to the status
	rejected, _ := report.PartialSuccess.RejectedSpans.Int64()
	if rejected <= 0 {
		return spans, nil
	}
	return spans - int(min(rejected, int64(spans))), fmt.Errorf("it rejected %d of %d: %.200q", rejected, spans, report.PartialSuccess.ErrorMessage)
}
