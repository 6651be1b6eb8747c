package admin

import (
	"slices"
	"strings"

	"fencepost/actors/admin/show"
	"fencepost/cluster"
	"fencepost/internal/pgerr"
)

// forFleet reports whether a statement is for every member. The name of a database, which may be fleet, has quotes then.
func (s statement) forFleet() bool {
	s, _, _ = s.split()
	args := s.args()
	return len(args) > 0 && args[len(args)-1].is("fleet")
}

// here is the statement without FLEET, written so that any member reads the same in it.
func (s statement) here() string {
	words := []string{strings.ToUpper(s.verb())}
	for _, t := range s.tokens[1 : len(s.tokens)-1] {
		switch {
		case t.name():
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

// split takes WITHOUT member[, member …] off the end of a statement: the members that need not take part.
func (s statement) split() (rest statement, without []string, err *pgerr.Error) {
	at := slices.IndexFunc(s.tokens, func(t token) bool { return t.is("without") })
	if at <= 0 {
		return s, nil, nil
	}
	for i, t := range s.tokens[at+1:] {
		switch {
		case i%2 == 1 && t.kind == ',':
		case i%2 == 0 && t.name():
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

// fleetWide sends a statement to every member and answers with a row for each.
func (x *execution) fleetWide(s statement) error {
	s, without, syntax := s.split()
	if syntax != nil {
		return syntax
	}
	if err := s.checkArgumentsBeforeFleet(); err != nil {
		return err // the same everywhere
	}
	if err := x.checkForce(s); err != nil {
		return err
	}
	verb := strings.ToUpper(s.verb())
	var answers []cluster.Answer
	var err error
	switch {
	case verb == "PAUSE":
		answers, err = x.command().PauseFleet(s.here(), without)
	case len(without) > 0:
		err = pgerr.ConsoleSyntax(s.text)
	default:
		answers, err = x.command().AtEveryMember(verb, s.here())
	}
	if err != nil {
		return err
	}
	t := &show.Table{Columns: "sss", Names: []string{"member", "address", "result"}}
	for _, a := range answers {
		t.Add(show.OrNull(a.Member), show.OrNull(a.Address), "ok")
	}
	x.out = t.Encode(x.out, verb)
	return nil
}

func (x *execution) checkForce(s statement) error {
	if !s.isForced {
		return nil
	}
	return x.command().CheckForce()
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
