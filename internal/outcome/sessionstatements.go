package outcome

// maxSessionStatements bounds the names of one client. Nothing is known of further ones.
const maxSessionStatements = 2048

// SessionStatements are the statements that a client has prepared in session mode, where Fencepost keeps no texts and does not follow
// the answers to Parse and Close. The server may have refused or skipped either. The zero value has none.
type SessionStatements struct {
	unnamed Statement
	named   map[string]Statement
	// mayHaveOthers is set once a statement that can end a transaction was left out for lack of room.
	mayHaveOthers bool
}

// Parse notes a Parse.
func (s *SessionStatements) Parse(name []byte, statement Statement) {
	earlier, isTaken := s.named[string(name)]
	switch {
	case len(name) == 0:
		s.unnamed = statement
	case isTaken && earlier != statement: // the server may have either of them
		s.named[string(name)] = Statement{}
	case isTaken, s.mayHaveOthers:
	case len(s.named) >= maxSessionStatements:
		s.mayHaveOthers = !statement.staysInTransaction()
	case s.named == nil:
		s.named = map[string]Statement{string(name): statement}
	default:
		s.named[string(name)] = statement
	}
}

// Close notes the Close or DEALLOCATE of a statement. One that can end a transaction stays, in case the server skips this.
func (s *SessionStatements) Close(name []byte) {
	if s.named[string(name)].staysInTransaction() {
		delete(s.named, string(name))
	}
}

// Failed notes an error, after which the unnamed statement may be an older one again.
func (s *SessionStatements) Failed() { s.unnamed = Statement{} }

// Find returns the statement that a Bind names.
func (s *SessionStatements) Find(name []byte) Statement {
	if len(name) == 0 {
		return s.unnamed
	}
	return s.named[string(name)]
}

func (s Statement) staysInTransaction() bool {
	return s.Class == Read || s.Class == Write || s.Class == Harmless
}
