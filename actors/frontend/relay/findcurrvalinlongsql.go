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

// This file handles SQL that is too long to be analysed, and so might call currval() or lastval() unnoticed. If a lease begins with such a
// text, other clients' sequence values are discarded first. If the text comes later, for example after a BEGIN, it is too late to discard
// them. But the values are then still on the connection only if no known code in the database reads them (see
// lastvalwait.BackendHold.MaySkipDiscardSequences). It is therefore enough to search the text for the two names while it is forwarded.

// currvalScanner searches one long Query or unnamed Parse for the names currval and lastval, fragment by fragment.
type currvalScanner struct {
	isQuery bool
	// remaining counts the bytes of the message that have not been searched yet.
	remaining int
	// tail is the end of the last fragment, where a name may have begun.
	tail  []byte
	found bool
}

// currvalPattern matches whole words only, so that a column such as lastvalue does not count. A zero byte ends every text.
var currvalPattern = regexp.MustCompile(`\W(currval|lastval)\W`)

func (s *currvalScanner) hasFound() bool { return s != nil && s.found }

// scan searches the next bytes of the client, as far as they belong to the message.
func (s *currvalScanner) scan(p []byte) {
	p = p[:min(len(p), s.remaining)]
	s.remaining -= len(p)
	s.tail = append(s.tail, p...)
	text := sqltext.LowerInPlace(s.tail)
	// The plain search comes first because it is many times quicker, and this runs on the event loop.
	mayHaveName := bytes.Contains(text, []byte("currval")) || bytes.Contains(text, []byte("lastval"))
	s.found = s.found || mayHaveName && currvalPattern.Match(text)
	s.tail = append(s.tail[:0], text[max(0, len(text)-len(" lastval")):]...)
}

// beginCurrvalScan starts the search for currval and lastval in the first fragment of a long message. It does so only if these functions
// could return another client's value, or an outdated one, on this connection.
func (l *Lease) beginCurrvalScan(m request.Message) {
	l.currvalScan = nil
	if l.HasStaleSequenceValues() && !l.Server.SkipsUntilSync() {
		l.currvalScan = &currvalScanner{isQuery: m.Type == wire.MsgQuery, remaining: int(m.BodySize)}
		l.currvalScan.scan(m.Body)
	}
}

// continueCurrvalScan searches the next fragment before it is sent. If a Query names currval or lastval, it returns an error that ends the
// session, because nothing else can stop a Query that the server has partly received. A Parse is refused later, at its Bind.
func (r *ChunkForwarder) continueCurrvalScan() *pgerr.Error {
	search := r.currvalScan
	if search.remaining == 0 {
		return nil
	}
	search.scan(r.Chunk[r.ChunkOffset:])
	if !search.found || !search.isQuery {
		return nil
	}
	r.noteSequenceUse(sqltext.Facts{}, &catalog.SideEffects{Flags: catalog.ReadsCurrval})
	return pgerr.NumbersNotKept()
}
