package relay

import (
	"bytes"
	"regexp"

	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Other clients' sequence values are discarded before a lease that begins with a long text. If such a text comes later, for example
// after a BEGIN, it is too late for that. The values are then still there only if no known code in the database reads them (see
// sequences.Hold.LeavesValues), so it is enough to search the text for the names currval and lastval while it passes.

// valueSearch is that search in one Query or unnamed Parse.
type valueSearch struct {
	isQuery bool
	// remaining counts the bytes of the message that have not been searched yet.
	remaining int
	// tail is the end of the last piece, where a name may have begun.
	tail  []byte
	found bool
}

// valueFunction matches whole words only, so that a column such as lastvalue does not count. A zero byte ends every text.
var valueFunction = regexp.MustCompile(`\W(currval|lastval)\W`)

func (s *valueSearch) hasFound() bool { return s != nil && s.found }

// add searches the next bytes of the client, as far as they belong to the message.
func (s *valueSearch) add(p []byte) {
	p = p[:min(len(p), s.remaining)]
	s.remaining -= len(p)
	s.tail = append(s.tail, p...)
	text := sqltext.Lower(s.tail)
	// The plain search comes first because it is many times quicker, and this runs on the event loop.
	mayHaveName := bytes.Contains(text, []byte("currval")) || bytes.Contains(text, []byte("lastval"))
	s.found = s.found || mayHaveName && valueFunction.Match(text)
	s.tail = append(s.tail[:0], text[max(0, len(text)-len(" lastval")):]...)
}

// beginValueSearch takes what has arrived of a long message.
func (l *Lease) beginValueSearch(m request.Message) {
	l.valueSearch = nil
	if l.HasForeignSequenceValues() && !l.Server.Skipping() {
		l.valueSearch = &valueSearch{isQuery: m.Type == wire.MsgQuery, remaining: int(m.Size)}
		l.valueSearch.add(m.Body)
	}
}

// continueValueSearch takes the next piece before it is sent. A Parse is refused later, at its Bind. A Query of which the server has a
// part can be stopped only by an error that ends the session.
func (r *Pass) continueValueSearch() *pgerr.Error {
	search := r.valueSearch
	if search.remaining == 0 {
		return nil
	}
	search.add(r.Chunk[r.Position:])
	if !search.found || !search.isQuery {
		return nil
	}
	r.noteSequenceUse(sqltext.Facts{}, &catalog.Reach{Does: catalog.ReadsSequences})
	return pgerr.NumbersNotKept()
}
