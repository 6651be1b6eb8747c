package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"fencepost/internal/safetext"
)

// ReloadFailure describes why a running process has not applied its changed configuration files. It contains no secrets.
type ReloadFailure struct {
	At time.Time
	// Mistakes has at least one message. Each begins with the file and the line, as far as these are known.
	Mistakes []string
	// StopsStart is set if a new process would refuse the files too.
	StopsStart bool
	// IsWatched is set if the process watches the file, and so applies a correction without a reload.
	IsWatched bool
}

// quotation matches everything from the first quotation mark to the last.
var quotation = regexp.MustCompile(`"(?s:.*)"|\B'.*'\B`)

// NewReloadFailure makes a ReloadFailure from an error of Config.Reload or Config.Again.
func NewReloadFailure(err error, at time.Time) *ReloadFailure {
	problems, ok := errors.AsType[*Problems](err)
	if !ok {
		return &ReloadFailure{At: at, Mistakes: []string{safetext.SanitizeLine(err.Error())}, StopsStart: true}
	}
	return &ReloadFailure{At: at, Mistakes: redactedProblemLines(problems), StopsStart: !problems.mayStart}
}

// redactedProblemLines formats each problem as one line, and omits the values and quoted words that might be secrets.
func redactedProblemLines(problems *Problems) (mistakes []string) {
	for _, p := range problems.List {
		if !strings.HasSuffix(p.Key, "_file") || strings.Contains(p.Value, "-----") { // A private key may have been pasted instead of its path.
			p.Value = ""
		}
		// The messages of these problems quote words that could not be parsed, and any such word may be part of a password.
		if p.Key == "" || slices.Contains([]string{"fencepost.auth_hba_file", "fencepost.auth_ldap_options"}, p.Key) {
			p.Rule = quotation.ReplaceAllString(p.Rule, `"..."`)
		}
		mistakes = append(mistakes, safetext.SanitizeLine(p.Place(problems.Path)+": "+p.String()))
	}
	return mistakes
}
