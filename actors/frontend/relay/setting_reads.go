package relay

import (
	"iter"
	"strconv"
	"strings"

	"fencepost/actors/backend/serversession"
	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// After code that Fencepost cannot analyse, the inspection asks for every custom setting whose name is known. This file adds the names that
// the clients' own statements read.

// followSettingsRead records the names that a statement spells out. The argument is a sqltext.SessionReport.SettingsRead.
func (l *Lease) followSettingsRead(words string) {
	for word := range strings.FieldsSeq(words) {
		if strings.Contains(word, ".") {
			l.followSetting(word)
		}
	}
}

// followBoundSettingsRead records the names that a statement takes from its parameters, as in current_setting($1).
func (l *Lease) followBoundSettingsRead(words string, bind *request.Bind) {
	for name := range boundSettingNames(words, bind) {
		l.followSetting(name)
	}
}

// boundSettingNames iterates over the names of custom settings that a Bind has for the parameters among words, such as $1.
func boundSettingNames(words string, bind *request.Bind) iter.Seq[string] {
	return func(yield func(string) bool) {
		for word := range strings.FieldsSeq(words) {
			number, isParameter := strings.CutPrefix(word, "$")
			if !isParameter {
				continue
			}
			n, _ := strconv.Atoi(number) // Parameter returns nil for a number that is out of range.
			if name := bind.Parameter(n); sqltext.IsCustomSettingName(name) && !yield(strings.ToLower(string(name))) {
				return
			}
		}
	}
}

// followSetting records a name. If the name is new, the client's earlier code may have left a value under it on this connection. An
// inspection then saves that value, before the connection is reset for another client.
func (l *Lease) followSetting(name string) {
	isNew := l.Route.CatalogWatch.AddSettingRead(name)
	ownLeftovers := l.Backend.Session.LastClientLeftovers() | l.Leftovers.Leftovers
	if isNew && ownLeftovers.Has(serversession.UntrackedSettings) && l.Backend.Writes() {
		l.NoteSessionEffects(&unknownCodeReport, &catalog.SideEffects{})
	}
}
