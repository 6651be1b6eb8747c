package tracing

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/rs/zerolog"
)

const comment = "/*action='x',traceparent='00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'*/"

func TestParent(t *testing.T) {
	t.Parallel()
	query := func(old, with string) *pgproto3.Query {
		return &pgproto3.Query{String: strings.Replace("SELECT 1 "+comment, old, with, 1)}
	}
	for m, found := range map[pgproto3.FrontendMessage]bool{
		query("", ""): true, &pgproto3.Parse{Query: comment + "SELECT 1"}: true, &pgproto3.Bind{Parameters: [][]byte{[]byte(comment)}}: false,
		query("/*", "/**/"): false, query("-01", "-00"): false, query("0af", "xyz"): false, query("b7ad6b7169203331", "0000000000000000"): false,
	} {
		request, _ := (&pgproto3.Flush{}).Encode(nil)
		request, _ = m.Encode(request)
		if c := Parent(request); (c.Trace[15] == 0x9c && c.Span[0] == 0xb7) != found || (c == Context{}) == found {
			t.Errorf("%q: %x", request, c)
		}
		for i := range request { // cut off, or with lengths that are nonsense
			Parent(request[:i])
			Parent(request[i:])
		}
	}
}

// endpoint answers with a status, or for 0 never.
type endpoint int

func (e endpoint) RoundTrip(r *http.Request) (*http.Response, error) {
	if e == 0 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return &http.Response{StatusCode: int(e), Body: http.NoBody}, nil
}

// Clients leave room for a failover, every span is counted, and no endpoint holds up the end.
func TestFlood(t *testing.T) {
	t.Parallel()
	for e, want := range map[endpoint]uint64{200: queuedForClients + 1, 503: 0, 0: 0} {
		synctest.Test(t, func(t *testing.T) {
			tracer, began := Start(Config{Endpoint: "http://collector", Log: zerolog.Nop(), Transport: e}), time.Now()
			for range 2000 {
				if tracer.Admits() {
					tracer.Send(Span{})
				}
			}
			tracer.Send(Span{Name: "failover"})
			tracer.Stop()
			if sent, dropped := tracer.Counts(); sent != want || sent+dropped != 2001 || time.Since(began) > stopLimit {
				t.Errorf("%d: %d sent, %d dropped after %v", e, sent, dropped, time.Since(began))
			}
		})
	}
}

// reply answers 200 with itself.
type reply string

func (r reply) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(string(r)))}, nil
}

func TestPartialSuccess(t *testing.T) {
	t.Parallel()
	for body, want := range map[reply]uint64{
		`{"partialSuccess":{"rejectedSpans":"2","errorMessage":"too old"}}`: 3, `{"partialSuccess":{"rejectedSpans":1}}`: 4,
		`{"partialSuccess":{"rejectedSpans":"99"}}`: 0, `{"partialSuccess":{"rejectedSpans":"-1"}}`: 5,
		`{"partialSuccess":{"errorMessage":"a warning"}}`: 5, `{}`: 5, `OK`: 5,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			tracer := Start(Config{Endpoint: "http://collector", Log: zerolog.New(&log), Transport: body})
			for range 5 {
				tracer.Send(Span{})
			}
			tracer.Stop()
			if sent, dropped := tracer.Counts(); sent != want || sent+dropped != 5 || strings.Contains(log.String(), "it rejected") != (want < 5) {
				t.Errorf("%s: %d sent, %d dropped; %s", body, sent, dropped, &log)
			}
		})
	}
}
