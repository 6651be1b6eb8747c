package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"fencepost/internal/safetext"
)

// Refusal says why a running process has not applied changed files. It has no secrets.
type Refusal struct {
	At time.Time
	// Mistakes begin with the file and the line, as far as these are known. There is at least one.
	Mistakes []string
	// StopsStart is set if a new process would refuse the files too.
	StopsStart bool
	// IsWatched is set if the process takes a corrected file without a reload.
	IsWatched bool
}

// quotation reaches from the first quotation mark to the last.
var quotation = regexp.MustCompile(`"(?s:.*)"|\B'.*'\B`)

// NewRefusal describes an error of Reload or Again.
func NewRefusal(err error, at time.Time) *Refusal {
	problems, ok := errors.AsType[*Problems](err)
	if !ok {
		return &Refusal{At: at, Mistakes: []string{safetext.Line(err.Error())}, StopsStart: true}
	}
	return &Refusal{At: at, Mistakes: withoutSecrets(problems), StopsStart: !problems.mayStart}
}

func withoutSecrets(problems *Problems) (mistakes []string) {
	for _, p := range problems.List {
		if !strings.HasSuffix(p.Key, "_file") || strings.Contains(p.Value, "-----") { // A key may have been pasted in the place of its path.
			p.Value = ""
		}
		// These rules quote words that could not be understood, and any of them may be a part of a password.
		if p.Key == "" || slices.Contains([]string{"fencepost.auth_hba_file", "fencepost.auth_ldap_options"}, p.Key) {
			p.Rule = quotation.ReplaceAllString(p.Rule, `"..."`)
		}
		mistakes = append(mistakes, safetext.Line(p.Place(problems.Path)+": "+p.String()))
	}
	return mistakes
}
