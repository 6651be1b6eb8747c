// Package reuse is prepare_unnamed.
//
// A request that is one unnamed SELECT outside a transaction runs as a named statement. If the connection has
// parsed the same text a moment ago, the client's Parse is left out, which saves the server that work.
//
// Should the server then refuse the Bind, nothing has run and nothing is lost. The client hears nothing of the error, and its request is
// sent again with a Parse (docs/dev/decisions/0067-unnamed-statements-are-reused.md).
package reuse

import (
	"fencepost/actors/backend"
	"fencepost/actors/backend/prepared"
	"fencepost/actors/frontend/client"
	"fencepost/actors/frontend/relay"
	"fencepost/internal/catalog"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Parse knows what has become of the Parse in the present request, until the server's first answers have shown whether that will do.
type Parse struct {
	relay.NoFeature
	lease *relay.Lease
	log   *Log
	how   prepared.Reuse
	// bindPosition is where the Bind begins that has got the statement's new name. It is 0 once that has been noted.
	bindPosition int
	// held are answers that do not show it yet, such as notices.
	held []byte
	// accepted is memory for the answers after a ParseComplete of ours.
	accepted [8]conversation.Answer
}

// objector is a feature that may need a Parse to go to the server as it is.
type objector interface {
	ObjectsToReuse(r *relay.Pass, parse request.Message) bool
}

// Join puts the feature in force, in this memory.
func (p *Parse) Join(l *relay.Lease, log *Log) *Parse {
	*p = Parse{lease: l, log: log}
	l.Join(p)
	return p
}

// RetriesWithParse reports whether the request is sent again if the server refuses its Bind. p may be nil.
func (p *Parse) RetriesWithParse() bool { return p != nil && p.how == prepared.Reused }

func (p *Parse) decide() {
	p.how = prepared.AsItIs
	p.held = nil
}

// IsUndecided reports whether the next Answers must go through Answer. p may be nil.
func (p *Parse) IsUndecided() bool { return p != nil && p.how != prepared.AsItIs }

// Check implements Feature.
func (p *Parse) Check(r *relay.Pass, m request.Message) *pgerr.Error {
	switch {
	case p.bindPosition > 0 && p.bindPosition == r.Position:
		p.bindPosition = 0
		r.Reach = catalog.Reach{}
		r.IsTracked = r.Server.Sent(wire.MsgBind)
	case !m.IsUnnamedParse():
	case r.Position == 0 && mayReuse(r, m) && p.reuseParse(r, m):
		r.IsTracked = true
	default:
		p.log.noteUnused(r.Lease)
	}
	return nil
}

// reuseParse is given the Parse at the beginning of the chunk. It reports whether it has noted that Parse, and has put the statement's new
// name into the Bind that follows.
func (p *Parse) reuseParse(r *relay.Pass, m request.Message) bool {
	parse, wellFormed := m.Parse()
	bindMessage, _ := request.First(r.Chunk[m.Len():])
	if !wellFormed || !bindMessage.BindsUnnamed() || !isWholeAndShort(bindMessage) {
		return false
	}
	if _, isAll := request.ExecutesPortalOnce(r.Chunk[m.Len()+bindMessage.Len():]); !isAll {
		return false
	}
	r.JudgeText(parse.Text, parse.HasTypes)
	if r.Reach.Does != 0 {
		return false
	}
	statements := r.Backend.Statements()
	statements.SetContext(&r.Stats.Statements, r.Backend.Reading())
	occasion := reuseOccasion(r)
	out, name, how := r.Session.Names.ReuseUnnamed(r.Scratch[:0], statements, parse.Text, r.Text.Facts, &occasion)
	if how == prepared.AsItIs {
		return false
	}
	bind, _ := bindMessage.Bind()
	var replaced int
	r.Out, replaced = bind.AppendRenamed(out, bindMessage, name)
	r.LeaveOut(m.Len() + replaced)
	p.how, p.bindPosition = how, m.Len()
	r.AwaitsAnswers = how == prepared.Reused // a later request must not overtake the second attempt
	return true
}

// maxReusedMessage bounds the Parse and the Bind of such a request.
const maxReusedMessage = 64 << 10

func isWholeAndShort(m request.Message) bool { return m.IsWhole() && m.Size <= maxReusedMessage }

// mayReuse reports whether a second attempt of the request that begins with this Parse would be possible and invisible.
func mayReuse(r *relay.Pass, m request.Message) bool {
	facts := r.Text.Facts
	isSingleRead := facts.Kind == sqltext.Select && facts.Is(sqltext.Plain) && facts.Session == nil && r.Server.Idle()
	hasNoState := r.Session.Pins == 0 && r.Session.Changes == nil
	fitsJournal := len(r.Chunk) <= r.Route.Failover.MaxBytes && isWholeAndShort(m)
	canBeRepeated := isSingleRead && hasNoState && fitsJournal
	if !canBeRepeated || r.Session.Names == nil || r.Route.MaxPacket > 0 {
		return false
	}
	for _, feature := range r.Features {
		if other, mayObject := feature.(objector); mayObject && other.ObjectsToReuse(r, m) {
			return false
		}
	}
	// During DDL the Bind may wait for a migration's lock, and would then run with the old types of its parameters.
	return r.Route.Catalog.Defining.Load() == 0
}

// reuseOccasion returns all that must be the same for an earlier Parse to stand for this one.
func reuseOccasion(r *relay.Pass) prepared.Occasion {
	watch := r.Route.Catalog
	path, _ := r.Session.PathAndRole(r.Deps.Names)
	return prepared.Occasion{
		Now:              r.Loop.Now(),
		DDLs:             watch.Outdatings() + watch.Dropped.Load(),
		Settings:         r.Session.Settings,
		SearchPath:       path,
		Limit:            r.StatementLimit(),
		NeedsCustomPlans: r.Knowledge().NeedsCustomPlans(),
	}
}

// Answer takes the first answers to such a request, before anybody else. It returns what counts as the answers so far, which is nothing
// while they are held. If it reports mustRetry, the caller must send the request again.
func (p *Parse) Answer(answers conversation.Answers, seen *backend.Seen) (_ conversation.Answers, mustRetry bool) {
	l := p.lease
	switch {
	case len(answers) == 0:
		return nil, false
	case p.how == prepared.Parsing:
		p.decide()
		if answers[0].Type == wire.MsgNoticeResponse { // later clients would miss this notice
			prepared.Unreliable(l.Backend.Statements())
		}
		return answers, false
	case p.held == nil && answers[0].Type == wire.MsgBindComplete:
		return p.accept(answers), false
	}
	p.held = answers.AppendTo(p.held)
	held := p.held
	isBound, e := outcomeOfBind(held)
	switch {
	case isBound:
		return p.accept(conversation.Split(nil, held)), false
	case e != nil && endsWait(e):
		p.decide()
		l.Session.DropUnnamed() // the client's Parse would have waited, and failed in the same way
		return conversation.Split(nil, held), false
	case e == nil || seen.Ready == 0:
		return nil, false
	}
	prepared.Unreliable(l.Backend.Statements())
	p.decide()
	if l.Journal.Cancelled() {
		l.Session.DropUnnamed()
		seen.Failed = true // The error may have come with an earlier call.
		cancelled := append(wire.AppendError(nil, pgerr.Canceled()), relay.AsynchronousMessages(held)...)
		return conversation.Split(nil, append(cancelled, relay.ReadyIdle...)), false
	}
	l.Conn.Write(relay.AsynchronousMessages(held))
	l.NoteSessionAnswers(seen)
	return nil, true
}

// accept returns the answers to a Bind that has succeeded, after the answer to the Parse that was left out.
func (p *Parse) accept(answers conversation.Answers) conversation.Answers {
	p.decide()
	p.accepted[0] = conversation.Whole(client.ParseComplete)
	return append(p.accepted[:1], answers...)
}

// outcomeOfBind finds the answer to a Bind, which notices may precede. It returns neither result if that has not arrived.
func outcomeOfBind(answers []byte) (isBound bool, e *pgerr.Error) {
	for m := range wire.Messages(answers) {
		switch m.Type {
		case wire.MsgErrorResponse:
			return false, wire.ParseError(m.Body)
		case wire.MsgBindComplete:
			return true, nil
		}
	}
	return false, nil
}

// endsWait reports whether an error ends a wait or the session. It says nothing against the statement, and another attempt would only
// wait again.
func endsWait(e *pgerr.Error) bool {
	return e.Severity != pgerr.SeverityError || e.Code == pgerr.QueryCanceled || e.Code == pgerr.LockNotAvailable
}
