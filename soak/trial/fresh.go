package trial

import (
	"fmt"
	"sync"
	"time"

	"fencepost/soak/ledger"
	"fencepost/soak/trial/report"
)

// freshness is what the check of reads knows. A read that misses a write is judged at the end: if a failover has lost the write, the
// read was right.
type freshness struct {
	mu     sync.Mutex // guards the fields until the clients have ended
	newest ledger.Key // the write that was acknowledged last, to any client; zero before the first
	missed map[ledger.Key]*miss
}

// miss is the first read that did not see a write, and how many did not.
type miss struct {
	at     time.Duration
	reader *client
	count  int
}

// maxMissed bounds the memory of a long soak whose reads all lag.
const maxMissed = 100000

func (f *freshness) acknowledged(k ledger.Key) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.newest = k
}

func (f *freshness) due() ledger.Key {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.newest
}

func (f *freshness) miss(k ledger.Key, reader *client, at time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.missed[k] == nil && len(f.missed) < maxMissed {
		f.missed[k] = &miss{at: at, reader: reader}
	}
	if m := f.missed[k]; m != nil {
		m.count++
	}
}

// readNewest looks for the write that was acknowledged last, mostly to another client and through another member. The statement is one that
// a standby may answer.
func (c *client) readNewest() error {
	k, began := c.r.fresh.due(), c.r.journal.now()
	if k.N == 0 {
		return c.readTag()
	}
	tag := c.tag()
	results, err := c.ask(coin(), fmt.Sprintf("SELECT '%s', EXISTS (SELECT FROM %s WHERE client = %d AND n = %d)", tag, c.r.schema.table(), k.Client, k.N))
	if err != nil {
		return err
	}
	want := tag + "|t SELECT 1"
	if missing := tag + "|f SELECT 1"; spell(results) == missing {
		c.r.fresh.miss(k, c, began)
		want = missing
	}
	if err = c.compare(results, want); err == nil {
		c.r.journal.checked(report.Fresh)
	}
	return err
}

// judgeReads enters the reads that missed a write which every primary has.
func (r *run) judgeReads(rep *report.Report, readings map[server]*reading) {
	lost := 0
	for k, m := range r.fresh.missed {
		found, read := 0, 0
		for _, g := range readings {
			if g.whole {
				if read++; g.present[k] {
					found++
				}
			}
		}
		switch writer := r.clients[k.Client-1]; {
		case read == 0:
			rep.Checks[report.Fresh] = 0 // reads have missed writes, and nobody knows why
		case found < read:
			lost += m.count
		default:
			w := writer.writes[k.N-1]
			rep.Findings.Add(report.Finding{Promise: report.Fresh, At: m.at, Member: m.reader.member.name, Client: m.reader.n, Count: m.count,
				Text: fmt.Sprintf("missed write %d of client %d, which %s had acknowledged %s before", k.N, k.Client, w.by.Value(), report.Length(m.at-w.ended))})
		}
	}
	if lost > 0 {
		rep.Note("Reads that missed a write which is lost, and so do not count as stale: %d.", lost)
	}
}
