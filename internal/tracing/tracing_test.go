package tracing

import (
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
