package request

import (
	"bytes"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// The functions in this file recognise a few fixed sequences of messages. They run for every transaction of some clients, so they
// look at no more than they must.

// UpToFirstAnswer returns p up to the end of the first message that makes the server send its answers. It returns nil if that message
// has not arrived, or if anything but messages of the extended protocol comes before it.
func UpToFirstAnswer(p []byte) []byte {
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

// ExpectsNoAnswerYet reports whether p has no whole message that makes the server send its answers, so that the client will send more.
func ExpectsNoAnswerYet(p []byte) bool {
	for m := range wire.Messages(p) {
		if !(Message{Type: m.Type}).NeedsSync() {
			return false
		}
	}
	return true
}

// EndsLikeSync reports whether the last message in p may be a Sync. It reads one byte, and p must have a whole header.
func EndsLikeSync(p []byte) bool { return p[len(p)-wire.HeaderSize] == wire.MsgSync }

// OnlyPrepares reports whether the messages in p run no statement. The last of them may be incomplete only if it is a Parse.
func OnlyPrepares(p []byte) bool {
	for len(p) > 0 {
		m, hasHeader := First(p)
		if !hasHeader || !m.IsWhole() {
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

// RedefinesAfterUse reports whether p binds a statement of an earlier request, and then parses another under the same name. Once p has
// been sent, that name no longer says what the Bind has run.
func RedefinesAfterUse(p []byte) bool {
	wasBoundFirst := map[string]bool{}
	for whole := range wire.Messages(p) {
		switch m, _ := First(whole.Whole); m.Type {
		case wire.MsgBind:
			bind, _ := m.Bind()
			name := string(Significant(bind.Statement))
			if _, isSeen := wasBoundFirst[name]; !isSeen {
				wasBoundFirst[name] = true
			}
		case wire.MsgParse:
			parse, _ := m.Parse()
			name := string(Significant(parse.Name))
			if wasBoundFirst[name] {
				return true
			}
			wasBoundFirst[name] = false
		}
	}
	return false
}

// ExecutesPortalOnce reports whether p is an Execute of the unnamed portal and a Sync, and nothing more. A Describe of that portal
// may come first, and described says whether it does.
func ExecutesPortalOnce(p []byte) (described, ok bool) {
	const sync = "S\x00\x00\x00\x04"
	length, described := executesPortal(p)
	return described, length > 0 && string(p[length:]) == sync
}

// executesPortal returns the length of such an Execute and Describe at the beginning of p, or 0.
func executesPortal(p []byte) (length int, described bool) {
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

// RunsUnnamed returns the length of a Parse with this body, a Bind of the unnamed statement to the unnamed portal, and an Execute of
// that portal, if p begins with these. Otherwise it returns 0. described is as for ExecutesPortalOnce.
func RunsUnnamed(p, parseBody []byte) (length int, described bool) {
	parse, _ := First(p)
	if parse.Type != wire.MsgParse || !parse.IsWhole() || !bytes.Equal(parse.Body, parseBody) {
		return 0, false
	}
	bind, _ := First(p[parse.Len():])
	if !bind.BindsUnnamed() || !bind.IsWhole() {
		return 0, false
	}
	bound := parse.Len() + bind.Len()
	if length, described = executesPortal(p[bound:]); length == 0 {
		return 0, false
	}
	return bound + length, described
}

// Bare is a request that has a BEGIN, or a COMMIT or ROLLBACK without a chain, and nothing else but Close messages.
// Every primary answers it in the same way.
type Bare struct {
	// Kind is sqltext.Begin, Commit or Rollback, and Tag is the command tag of the answer.
	Kind sqltext.Kind
	Tag  string
	// Modes are those of a BEGIN.
	Modes sqltext.Modes
	// IsExtended says that the request uses the extended protocol and the unnamed portal. Otherwise it is a Query.
	IsExtended bool
	// ParsedText is the text of the request's Parse of the unnamed statement, or nil if it has no Parse.
	ParsedText []byte
	// IsDescribed says that the request has a Describe of the portal.
	IsDescribed bool
	// Closed are the names of the statements that are gone after the request. ClosesPortal says that the unnamed portal is gone too.
	Closed       [][]byte
	ClosesPortal bool
}

// ReadBare reports whether p is a Bare request with nothing after it. prepared may be nil.
func (r *Reader) ReadBare(p []byte, prepared Prepared) (Bare, bool) {
	if mayBeBareWithCloses(p) {
		return r.readBareWithCloses(p, prepared)
	}
	return r.readBareWithoutCloses(p, prepared)
}

func (r *Reader) readBareWithoutCloses(p []byte, prepared Prepared) (Bare, bool) {
	m, hasHeader := First(p)
	if !hasHeader || !m.IsWhole() {
		return Bare{}, false
	}
	rest := p[m.Len():]
	switch {
	case m.Type == wire.MsgQuery && len(rest) == 0:
		if _, wellFormed := wire.QueryText(m.Body); !wellFormed {
			return Bare{}, false
		}
		kind, tag, modes := sqltext.Bare(m.Body)
		return Bare{Kind: kind, Tag: tag, Modes: modes}, kind != sqltext.Opaque
	case m.IsUnnamedParse():
		name, described, ok := runsOnce(rest)
		if !ok || len(name) > 0 {
			return Bare{}, false
		}
		bare, ok := bareStatement(m.Text(), described)
		bare.ParsedText = m.Text()
		return bare, ok
	case m.Type == wire.MsgBind && prepared != nil:
		name, described, ok := runsOnce(p)
		if !ok || prepared.Facts(name).Is(sqltext.Plain) {
			return Bare{}, false
		}
		return bareStatement(r.PreparedText(prepared, name), described)
	}
	return Bare{}, false
}

// runsOnce reports whether p binds a statement to the unnamed portal without parameters, and then goes on as ExecutesPortalOnce wants.
func runsOnce(p []byte) (statement []byte, described, ok bool) {
	m, _ := First(p)
	if m.Type != wire.MsgBind || !m.IsWhole() {
		return nil, false, false
	}
	bind, _ := m.Bind()
	if len(bind.Portal) > 0 || !bind.hasNoParameters() {
		return nil, false, false
	}
	described, ok = ExecutesPortalOnce(p[m.Len():])
	return bind.Statement, described, ok
}

// bareStatement reads the text of a Parse, which must declare no parameters.
func bareStatement(text []byte, described bool) (Bare, bool) {
	if !declaresNoParameters(text) {
		return Bare{}, false
	}
	kind, tag, modes := sqltext.Bare(text)
	return Bare{Kind: kind, Tag: tag, Modes: modes, IsExtended: true, IsDescribed: described}, kind != sqltext.Opaque
}

// declaresNoParameters takes the text of a Parse. It reports false for a malformed one.
func declaresNoParameters(text []byte) bool {
	const noTypes = "\x00\x00"
	_, types, _ := cutString(text)
	return string(types) == noTypes
}
