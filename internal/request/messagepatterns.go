package request

import (
	"bytes"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The functions in this file recognise a few fixed sequences of messages. They run for every transaction of some clients, so they
// look at no more than they must.

// UpToFirstFlushPoint returns p up to the end of the first message that makes the server send its answers. It returns nil if that message
// has not arrived, or if anything but messages of the extended protocol comes before it.
func UpToFirstFlushPoint(p []byte) []byte {
	length := 0
	for m := range wire.Messages(p) {
		length += len(m.Whole)
		switch m.Type {
		case wire.MsgQuery, wire.MsgSync, wire.MsgFlush, wire.MsgFunctionCall:
			return p[:length]
		}
		if !(Message{Type: m.Type}).NeedsSync() {
			return nil
		}
	}
	return nil
}

// ExpectsNoAnswerYet reports whether each whole message in p is a Parse, Bind, Describe, Execute or Close. None of these makes the server
// send its answers, so the client will send more.
func ExpectsNoAnswerYet(p []byte) bool {
	for m := range wire.Messages(p) {
		if !(Message{Type: m.Type}).NeedsSync() {
			return false
		}
	}
	return true
}

// MayEndWithSync reports whether the last message in p may be a Sync. It reads one byte, and p must have a whole header.
func MayEndWithSync(p []byte) bool { return p[len(p)-wire.HeaderSize] == wire.MsgSync }

// OnlyPrepares reports whether the messages in p run no statement. The last of them may be incomplete only if it is a Parse.
func OnlyPrepares(p []byte) bool {
	for len(p) > 0 {
		m, hasHeader := FirstMessage(p)
		if !hasHeader || !m.IsComplete() {
			return p[0] == wire.MsgParse
		}
		switch m.Type {
		case wire.MsgParse, wire.MsgDescribe, wire.MsgClose, wire.MsgSync, wire.MsgFlush:
			p = p[m.Len():]
		default:
			return false
		}
	}
	return true
}

// CountParses counts the whole Parse messages in p.
func CountParses(p []byte) (count int) {
	for m := range wire.Messages(p) {
		if m.Type == wire.MsgParse {
			count++
		}
	}
	return count
}

// ReparsesBoundStatement reports whether p binds a statement of an earlier request, and then parses another under the same name. Once p has
// been sent, that name no longer says what the Bind has run.
func ReparsesBoundStatement(p []byte) bool {
	wasBoundFirst := map[string]bool{}
	for whole := range wire.Messages(p) {
		switch m, _ := FirstMessage(whole.Whole); m.Type {
		case wire.MsgBind:
			bind, _ := m.AsBind()
			name := string(TruncateName(bind.Statement))
			if _, isSeen := wasBoundFirst[name]; !isSeen {
				wasBoundFirst[name] = true
			}
		case wire.MsgParse:
			parse, _ := m.AsParse()
			name := string(TruncateName(parse.Name))
			if wasBoundFirst[name] {
				return true
			}
			wasBoundFirst[name] = false
		}
	}
	return false
}

// IsExecuteAndSync reports whether p is an Execute of the unnamed portal and a Sync, and nothing more. A Describe of that portal
// may come first, and described says whether it does.
func IsExecuteAndSync(p []byte) (described, ok bool) {
	const sync = "S\x00\x00\x00\x04"
	length, described := matchExecutePortal(p)
	return described, length > 0 && string(p[length:]) == sync
}

// matchExecutePortal returns the length of an Execute of the unnamed portal at the beginning of p, or 0 if there is none. A Describe of
// that portal may come first. It then counts towards the length, and described is true.
func matchExecutePortal(p []byte) (length int, described bool) {
	const (
		describe    = "D\x00\x00\x00\x06P\x00"
		execute     = "E\x00\x00\x00\x09\x00"
		rowLimitLen = 4 // the end of the Execute, which may have any value
	)
	described = len(p) >= len(describe) && string(p[:len(describe)]) == describe
	if described {
		length = len(describe)
	}
	end := length + len(execute) + rowLimitLen
	if len(p) < end || string(p[length:length+len(execute)]) != execute {
		return 0, described
	}
	return end, described
}

// MatchParseBindExecute checks whether p begins with a Parse whose body is parseBody, a Bind of the unnamed statement to the unnamed
// portal, and an Execute of that portal. It returns the total length of these messages, or 0 if p does not match. described is true if a
// Describe of the portal precedes the Execute.
func MatchParseBindExecute(p, parseBody []byte) (length int, described bool) {
	parse, _ := FirstMessage(p)
	if parse.Type != wire.MsgParse || !parse.IsComplete() || !bytes.Equal(parse.Body, parseBody) {
		return 0, false
	}
	bind, _ := FirstMessage(p[parse.Len():])
	if !bind.BindsUnnamedToUnnamedPortal() || !bind.IsComplete() {
		return 0, false
	}
	bound := parse.Len() + bind.Len()
	length, described = matchExecutePortal(p[bound:])
	if length == 0 {
		return 0, false
	}
	return bound + length, described
}

// BareTxnControl is a request that consists of one BEGIN, COMMIT or ROLLBACK without AND CHAIN, and possibly some Close messages. Every
// primary answers it in the same way.
type BareTxnControl struct {
	// Kind is sqltext.KindBegin, KindCommit or KindRollback. CommandTag is the command tag of the answer.
	Kind       sqltext.Kind
	CommandTag string
	// TransactionModes are the modes that a BEGIN specifies.
	TransactionModes sqltext.TxnModes
	// IsExtended says that the request uses the extended protocol and the unnamed portal. Otherwise it is a Query.
	IsExtended bool
	// ParsedText is the text of the request's Parse of the unnamed statement, or nil if it has no Parse.
	ParsedText []byte
	// DescribesPortal says that the request has a Describe of the portal.
	DescribesPortal bool
	// ClosedStatements are the names of the statements that are gone after the request. ClosesPortal says that the unnamed portal is gone too.
	ClosedStatements [][]byte
	ClosesPortal     bool
}

// ReadBareTxnControl reads p as a BareTxnControl request with nothing after it, and reports false if p is anything else. prepared may be
// nil.
func (r *Reader) ReadBareTxnControl(p []byte, prepared PreparedStatements) (BareTxnControl, bool) {
	if mayBeBareWithCloses(p) {
		return r.readBareWithCloses(p, prepared)
	}
	return r.readBareWithoutCloses(p, prepared)
}

func (r *Reader) readBareWithoutCloses(p []byte, prepared PreparedStatements) (BareTxnControl, bool) {
	m, hasHeader := FirstMessage(p)
	if !hasHeader || !m.IsComplete() {
		return BareTxnControl{}, false
	}
	rest := p[m.Len():]
	switch {
	case m.Type == wire.MsgQuery && len(rest) == 0:
		if _, wellFormed := wire.QueryText(m.Body); !wellFormed {
			return BareTxnControl{}, false
		}
		kind, tag, modes := sqltext.ParseTxnControl(m.Body)
		return BareTxnControl{Kind: kind, CommandTag: tag, TransactionModes: modes}, kind != sqltext.KindUnknown
	case m.IsUnnamedParse():
		name, described, ok := matchBindExecuteSync(rest)
		if !ok || len(name) > 0 {
			return BareTxnControl{}, false
		}
		bare, ok := parseBareTxnControl(m.SQLText(), described)
		bare.ParsedText = m.SQLText()
		return bare, ok
	case m.Type == wire.MsgBind && prepared != nil:
		name, described, ok := matchBindExecuteSync(p)
		if !ok || prepared.Facts(name).Has(sqltext.SingleDML) {
			return BareTxnControl{}, false
		}
		return parseBareTxnControl(r.PreparedText(prepared, name), described)
	}
	return BareTxnControl{}, false
}

// matchBindExecuteSync reports whether p is a Bind to the unnamed portal without parameters, followed by messages that IsExecuteAndSync
// accepts. It returns the name of the bound statement.
func matchBindExecuteSync(p []byte) (statement []byte, described, ok bool) {
	m, _ := FirstMessage(p)
	if m.Type != wire.MsgBind || !m.IsComplete() {
		return nil, false, false
	}
	bind, _ := m.AsBind()
	if len(bind.Portal) > 0 || !bind.hasNoParameters() {
		return nil, false, false
	}
	described, ok = IsExecuteAndSync(p[m.Len():])
	return bind.Statement, described, ok
}

// parseBareTxnControl reads the text of a Parse as a BareTxnControl. It reports false if the text is another statement or declares
// parameters.
func parseBareTxnControl(text []byte, described bool) (BareTxnControl, bool) {
	if !declaresNoParameters(text) {
		return BareTxnControl{}, false
	}
	kind, tag, modes := sqltext.ParseTxnControl(text)
	return BareTxnControl{Kind: kind, CommandTag: tag, TransactionModes: modes, IsExtended: true, DescribesPortal: described}, kind != sqltext.KindUnknown
}

// declaresNoParameters reports whether the text of a Parse declares no parameter types. It reports false for a malformed text.
func declaresNoParameters(text []byte) bool {
	const noTypes = "\x00\x00"
	_, types, _ := cutString(text)
	return string(types) == noTypes
}
