package relay

import (
	"slices"

	"fencepost/internal/sqltext"
)

const statementTimeout = "statement_timeout"

// MayHaveStatementTimeout reports whether the server may end a statement of this lease for statement_timeout. Even a BEGIN can fail in
// that way, if the server stalls.
func (l *Lease) MayHaveStatementTimeout() bool {
	if l.mayHaveSetTimeout || l.Journal.SessionChanged() {
		return true
	}
	if value, isSet := l.Session.Settings.Value(statementTimeout); isSet && !l.Session.InSessionMode {
		return value != "0"
	}
	// In session mode, a RESET may have brought the login's value back.
	value, isSet := l.Backend.Session.UnreportedSettings().Value(statementTimeout)
	return isSet && value != "0" || l.Backend.Login().Origin.HasStatementTimeout
}

// noteTimeoutInSessionMode records whether a text may set statement_timeout. Session mode does not follow the values of settings.
func (l *Lease) noteTimeoutInSessionMode(report *sqltext.SessionReport) {
	if report == nil || l.mayHaveSetTimeout {
		return
	}
	hasUnknownName := len(report.SettingNameParams) > 0 || report.MayHaveEffect(sqltext.LeavesInvisibleState|sqltext.TooLongAndMaySet)
	l.mayHaveSetTimeout = hasUnknownName || slices.Contains(report.SettingNames, statementTimeout)
}
