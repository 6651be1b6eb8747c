package relay

import (
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// A client's disconnect must not cancel a statement that commits in steps (backend/abandoned.go). Such a statement is noted when it is
// sent, because its text may not be kept.

// maxStepwiseNames bounds the names that one lease remembers.
const maxStepwiseNames = 1024

// stepwiseStatements is what a lease knows of statements with the trait sqltext.CommitsInSteps.
type stepwiseStatements struct {
	// names are those under which the client has prepared one in session mode.
	names map[string]bool
	// mayHaveOtherNames is set once a name could not be remembered.
	mayHaveOtherNames bool
	// isUnanswered is set from the moment when one is sent until the server has answered everything.
	isUnanswered bool
}

// MayCommitInSteps reports whether a cancel could leave an unanswered statement half done.
func (l *Lease) MayCommitInSteps() bool { return l.stepwise.isUnanswered }

// noteRun notes a statement that the server will run.
func (s *stepwiseStatements) noteRun(facts sqltext.Facts, does catalog.Effects) {
	if facts.Is(sqltext.CommitsInSteps) {
		isAtomic := facts.Statements == 1 && does.IsAtomicProcedure()
		s.isUnanswered = s.isUnanswered || !isAtomic
	}
}

// noteInSessionMode notes a message. facts are those of its text, if it has one.
func (s *stepwiseStatements) noteInSessionMode(m *request.Message, facts sqltext.Facts) {
	hasNames := len(s.names) > 0 || s.mayHaveOtherNames
	switch {
	case m.Type == wire.MsgQuery:
		s.noteRun(facts, catalog.Unjudged)
	case m.Type == wire.MsgParse && (hasNames || facts.Is(sqltext.CommitsInSteps)):
		s.noteParse(m, facts)
	case m.Type == wire.MsgBind && hasNames:
		bind, hasArrived := m.Bind()
		mayNameOne := !hasArrived || s.mayHaveOtherNames || s.names[string(request.Significant(bind.Statement))]
		s.isUnanswered = s.isUnanswered || mayNameOne
	}
}

func (s *stepwiseStatements) noteParse(m *request.Message, facts sqltext.Facts) {
	parse, _ := m.Parse()
	name := request.Significant(parse.Name)
	switch {
	case !facts.Is(sqltext.CommitsInSteps):
		delete(s.names, string(name))
	case parse.Text == nil, len(s.names) >= maxStepwiseNames:
		s.mayHaveOtherNames = true
	case s.names == nil:
		s.names = map[string]bool{string(name): true}
	default:
		s.names[string(name)] = true
	}
}
