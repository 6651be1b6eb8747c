package relay

import (
	"bytes"
	"slices"
	"strings"

	"fencepost/internal/catalog"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
)

// No reset removes a custom setting from a server connection. A client that has never set it then reads an empty string instead of NULL.
// This file records which settings each connection and each client has created, so that the session can avoid such a connection
// (docs/dev/decisions/0145-values-that-only-some-clients-read.md).

// noteSettingUses records the custom settings that a statement creates or tests. The report may be nil.
func (l *Lease) noteSettingUses(report *sqltext.SessionReport, flags catalog.EffectFlags) {
	if report != nil {
		for word := range strings.FieldsSeq(report.SettingsCreated) {
			l.noteSettingCreated(word)
		}
		for word := range strings.FieldsSeq(report.SettingsTested) {
			l.noteSettingTested(word)
		}
	}
	if flags&catalog.RunsOpaqueCode != 0 {
		l.Session.CustomSettings.HasRunOpaqueCode = true
	}
	if flags&catalog.CreatesSetting != 0 {
		for _, name := range l.CatalogWatch().LatestCatalog().SettingsCreated() {
			l.noteSettingCreated(name)
		}
	}
	if flags&catalog.TestsSetting != 0 {
		for _, name := range l.CatalogWatch().LatestCatalog().SettingsTested() {
			l.noteSettingTested(name)
		}
	}
}

// noteOwnSettingsCreated records the custom settings that a statement itself sets. DDL may only define code that sets them.
func (l *Lease) noteOwnSettingsCreated(facts sqltext.Facts) {
	if facts.Has(sqltext.MayChangeCatalog) {
		return
	}
	for word := range strings.FieldsSeq(facts.Session.SettingsCreated) {
		l.noteSettingExists(word)
	}
}

func (l *Lease) noteBoundSettingsCreated(words string, bind *request.Bind) {
	for name := range boundSettingNames(words, bind) {
		l.noteSettingExists(name)
	}
}

// noteSettingExists is like noteSettingCreated, for a setting that is known to exist.
func (l *Lease) noteSettingExists(name string) {
	if !strings.Contains(name, ".") {
		return
	}
	l.noteSettingCreated(name)
	l.Backend.Session.NoteExistingSetting(name)
	l.Session.CustomSettings.Existing.Add(name)
}

func (l *Lease) noteSettingCreated(name string) {
	if !strings.Contains(name, ".") {
		return
	}
	l.Backend.Session.NoteCustomSetting(name)
	if l.Session.CustomSettings.Created.Add(name) {
		l.Session.CustomSettings.AvoidsThoseOfOthers = false
	}
}

// noteSettingTested learns from a test that comes in the middle of a transaction or in session mode, when the connection can no longer be changed.
func (l *Lease) noteSettingTested(name string) {
	own := &l.Session.CustomSettings
	keepsConnection := l.InTransaction() || l.Session.InSessionMode
	if !keepsConnection || !strings.Contains(name, ".") || l.Session.HasCustomSetting(name) {
		return
	}
	wasMissed := l.Backend.Session.CustomSettings().Has(name)
	if wasMissed {
		own.TestedTooLate.Add(name)
	}
	if wasMissed || own.Guessed == name {
		own.Guessed = ""
		l.Route.CatalogWatch.SettingAvoidance.NoteNeeded(SettingKey(name), wasMissed)
	}
}

// noteNeedlessSettingGuess is called at the end of a lease. It learns from a connection that was avoided for a test that never came.
func (l *Lease) noteNeedlessSettingGuess() {
	if own := &l.Session.CustomSettings; own.Guessed != "" {
		l.Route.CatalogWatch.SettingAvoidance.NoteNeedless(SettingKey(own.Guessed))
		own.Guessed = ""
	}
}

// SettingKey returns the key of a custom setting in catalogcache.Watch.SettingAvoidance.
func SettingKey(name string) uint32 { return uint32(sqltext.HashName(name)) }

// SettingUse describes the first use of a custom setting in some requests.
type SettingUse uint8

// The values of SettingUse.
const (
	NoSettingUse SettingUse = iota
	CreatesSetting
	TestsSetting
)

// FirstSettingUse returns what a request does first with a custom setting. The parameter messages has the request's bytes.
func FirstSettingUse(name string, next *request.Request, messages []byte, code *catalog.Catalog) SettingUse {
	// Any bound parameter is taken for the name if that appears anywhere in the messages.
	isAmong := func(words string) bool {
		for word := range strings.FieldsSeq(words) {
			if word == name || word[0] == '$' && bytes.Contains(messages, []byte(name)) {
				return true
			}
		}
		return false
	}
	for statement, effects := range next.SideEffectsByStatement(code) {
		report := statement.Facts.Session
		switch {
		case report != nil && isAmong(report.SettingsCreated):
			return CreatesSetting
		case effects.Flags&catalog.CreatesSetting != 0 && slices.Contains(code.SettingsCreated(), name):
			return CreatesSetting
		case report != nil && isAmong(report.SettingsTested):
			return TestsSetting
		case effects.Flags&catalog.TestsSetting != 0 && slices.Contains(code.SettingsTested(), name):
			return TestsSetting
		}
	}
	return NoSettingUse
}
