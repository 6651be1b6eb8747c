package admin

import (
	"slices"
	"strings"

	"fencepost/actors/admin/show"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// hasFleetSuffix reports whether the statement's last argument is the keyword FLEET, which addresses every member. The name of a database
// called fleet must therefore be quoted. A WITHOUT clause after FLEET is ignored.
func (s statement) hasFleetSuffix() bool {
	s, _, _ = s.cutWithoutClause()
	args := s.args()
	return len(args) > 0 && args[len(args)-1].isKeyword("fleet")
}

// textWithoutFleet returns the text of the statement without its final FLEET. It quotes every name, so that all members parse the text in
// the same way.
func (s statement) textWithoutFleet() string {
	words := []string{strings.ToUpper(s.verb())}
	for _, t := range s.tokens[1 : len(s.tokens)-1] {
		switch {
		case t.isName():
			words = append(words, `"`+strings.ReplaceAll(t.text, `"`, `""`)+`"`)
		default:
			words = append(words, t.text)
		}
	}
	if s.isForced {
		words = append(words, "WITH FORCE")
	}
	return strings.Join(words, " ")
}

// cutWithoutClause removes WITHOUT member[, member …] from the end of a statement. It returns the remaining statement and the sorted names
// of the members that need not take part.
func (s statement) cutWithoutClause() (rest statement, without []string, err *pgerr.Error) {
	at := slices.IndexFunc(s.tokens, func(t token) bool { return t.isKeyword("without") })
	if at <= 0 {
		return s, nil, nil
	}
	for i, t := range s.tokens[at+1:] {
		switch {
		case i%2 == 1 && t.kind == ',':
		case i%2 == 0 && t.isName():
			without = append(without, t.text)
		default:
			return s, nil, pgerr.ConsoleSyntax(s.text)
		}
	}
	if (len(s.tokens)-at)%2 != 0 { // no name follows WITHOUT or a comma
		return s, nil, pgerr.ConsoleSyntax(s.text)
	}
	slices.Sort(without)
	s.tokens = s.tokens[:at]
	return s, slices.Compact(without), nil
}

// runOnAllMembers sends a statement to every member and answers with a row for each.
func (x *execution) runOnAllMembers(s statement) error {
	s, without, syntax := s.cutWithoutClause()
	if syntax != nil {
		return syntax
	}
	if err := s.checkArgumentsBeforeFleet(); err != nil {
		return err // Every member would report the same syntax error.
	}
	verb := strings.ToUpper(s.verb())
	var answers []cluster.Answer
	var err error
	switch {
	case verb == "PAUSE":
		answers, err = x.orderCommand().PauseFleet(s.textWithoutFleet(), without)
	case len(without) > 0:
		err = pgerr.ConsoleSyntax(s.text)
	default:
		answers, err = x.orderCommand().RunStatementOnAllMembers(verb, s.textWithoutFleet())
	}
	if err != nil {
		return err
	}
	x.out = show.FleetCommandTable(answers).Encode(x.out, verb)
	return nil
}

func (s statement) checkArgumentsBeforeFleet() (err *pgerr.Error) {
	s.tokens = s.tokens[:len(s.tokens)-1]
	if s.verb() == "reconnect_clients" {
		_, _, err = s.cutLinger()
	} else {
		_, err = s.argument()
	}
	return err
}
