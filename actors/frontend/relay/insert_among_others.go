package relay

import (
	"bytes"
	"slices"

	"fencepost/actors/backend"
	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// Where sequences have cached numbers, an INSERT runs among other clients' sequence values unless its client is expected to ask for its
// own. If the client asks all the same, the server is asked whether that INSERT has left a column to nextval(). The value is then the
// client's own (docs/dev/decisions/0145-values-that-only-some-clients-read.md).

// insertAmongOthers is the feature that follows the lease's last INSERT on a connection with stale sequence values.
type insertAmongOthers struct {
	BaseFeature
	// text is the INSERT's SQL. It is empty if the INSERT may have failed, and once it has been checked.
	text           []byte
	hasInsertedRow bool
	// ownSequences are the names of the sequences whose last value is known to be the client's.
	ownSequences []string
}

// FilterAnswers implements Feature.
func (x *insertAmongOthers) FilterAnswers(answers conversation.Answers, _ backend.AnswerSummary) conversation.Answers {
	for i := range answers {
		switch a := &answers[i]; {
		case a.StartsMessage(wire.MsgErrorResponse):
			x.text = nil
		case a.StartsMessage(wire.MsgCommandComplete) && bytes.HasPrefix(a.Body(), []byte("INSERT ")):
			x.hasInsertedRow = string(a.Body()) != "INSERT 0 0\x00"
		}
	}
	return answers
}

// noteInsertAmongOthers remembers the present statement if it is an INSERT that may call nextval() among stale sequence values.
func (r *ChunkForwarder) noteInsertAmongOthers() {
	if !r.runsAmongOthersValues() {
		return
	}
	text, _ := r.presentStatement()
	if !sqltext.IsInsert(text) {
		return
	}
	if r.sequences.insert == nil {
		r.sequences.insert = new(insertAmongOthers)
		r.AddFeature(r.sequences.insert)
	}
	x := r.sequences.insert
	x.text = append(x.text[:0], text...)
	x.hasInsertedRow = false
}

// presentStatement returns the SQL of the present Query or Bind, and the Bind. The text is nil if it is not known.
func (r *ChunkForwarder) presentStatement() (text []byte, bind request.Bind) {
	if r.message.Type != wire.MsgBind {
		return r.message.SQLText(), bind
	}
	bind, _ = r.message.AsBind()
	return r.Session.PreparedNames.Known(bind.Statement), bind
}

func (l *Lease) followsInsert() bool {
	return l.sequences.insert != nil && len(l.sequences.insert.text) > 0
}

// HasUncheckedInsert reports whether an INSERT has succeeded among stale sequence values, and NewInsertCheck has not been called since.
func (l *Lease) HasUncheckedInsert() bool {
	return l.followsInsert() && l.sequences.insert.hasInsertedRow && l.HasStaleSequenceValues()
}

// NewInsertCheck returns the query that finds the sequences from which that INSERT has certainly taken a value. It returns nil
// if the INSERT's text cannot show that.
func (l *Lease) NewInsertCheck() *InternalQuery {
	x := l.sequences.insert
	row, isPlain := sqltext.ParseInsertedRow(x.text)
	x.text = nil
	if !isPlain {
		return nil
	}
	q := l.NewQueryBetweenRequests(state.DefaultSequencesSQL(row))
	q.OnResult = func(answers []byte) *pgerr.Error {
		for _, spellings := range wire.Rows(answers) {
			for _, name := range spellings {
				x.ownSequences = append(x.ownSequences, string(name))
			}
		}
		return nil // After an error, no value counts as the client's own.
	}
	return q
}

// KnowsOwnSequences reports whether the client is known to have called nextval() after the stale values were left.
func (l *Lease) KnowsOwnSequences() bool {
	return l.sequences.insert != nil && len(l.sequences.insert.ownSequences) > 0
}

// OnlyReadsSequences reports whether the request at the start of p runs or parses statements, and each of them is a sqltext.SequenceRead.
func (l *Lease) OnlyReadsSequences(p []byte) bool {
	isRead := func(s request.Statement) bool {
		text := s.Text
		if text == nil && l.Session.PreparedNames != nil {
			text = l.Session.PreparedNames.Known(s.Name)
		}
		_, ok := sqltext.ParseSequenceRead(text)
		return ok
	}
	next := l.AnalyseRequest(p)
	return next.RunsOrPrepares(isRead) && !next.RunsOrPrepares(func(s request.Statement) bool { return !isRead(s) })
}

// readsValueOfOwnInsert reports whether the present statement only reads a sequence value that is known to be the client's own.
func (r *ChunkForwarder) readsValueOfOwnInsert() bool {
	if !r.KnowsOwnSequences() {
		return false
	}
	text, bind := r.presentStatement()
	read, isRead := sqltext.ParseSequenceRead(text)
	if read.Parameter > 0 {
		read.Sequence = string(bind.Parameter(read.Parameter))
	}
	return isRead && (read.IsLastval || slices.Contains(r.sequences.insert.ownSequences, read.Sequence))
}
