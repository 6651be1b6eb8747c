package state

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"fencepost/internal/sqltext"
)

// SessionState is the state that PostgreSQL keeps for a client's session. The Settings follow the client from one server connection to the
// next. As long as any of the Pins is set, the client stays with its current server connection.
type SessionState struct {
	Settings Settings
	Pins     Pins
	// StartupSettings are the settings of the client's startup packet.
	StartupSettings Settings
}

// Pins is a bit set of the reasons why a client must stay with its server connection.
type Pins uint8

// These are the reasons for which a client can be pinned.
const (
	PinTempObjects      Pins = 1 << iota // temporary tables and other temporary objects
	PinAdvisoryLocks                     // advisory locks
	PinHeldCursors                       // cursors WITH HOLD
	PinSQLPrepared                       // SQL's PREPARE
	PinListen                            // LISTEN
	PinUnmovableState                    // a setting, or other state, that only this server connection can have
	PinInspectionFailed                  // the inspection of the session has failed
)

// PinNames has the name of each bit of Pins, as the console and the metrics show it.
var PinNames = [...]string{"temporary_objects", "advisory_locks", "held_cursors", "prepared_statements", "listen", "session", "unknown"}

func (p Pins) String() string {
	var on []string
	for i, name := range PinNames {
		if p&(1<<i) != 0 {
			on = append(on, name)
		}
	}
	return strings.Join(on, ",")
}

// PossibleChanges collects what a client's statements may have done to its session. When the transaction is over, BuildInspection turns
// these changes into queries that show the session's actual state.
type PossibleChanges struct {
	LastInspection Inspection // the latest result of BuildInspection
	// KnownCode is set if a statement may have run code that is newer than the catalog.
	KnownCode KnownCode

	effects         sqltext.SessionEffects
	setNames        []string // settings that statements may have changed
	resetNames      []string // settings whose last statement is a reset
	suspectedNames  []string // settings that server-side code may have set
	calledFunctions []string // user functions called; they may set further settings
	guessedNames    []string // possible names of custom settings
	mayLock         bool     // code that takes an advisory lock has run
	// resetWasRefused says that an Inspection with NeedsResetPrivilege has failed. The next Inspection lists all settings instead of
	// resetting single settings to learn their defaults.
	resetWasRefused bool

	discards       discardAllTracker
	functionResets resetsInFunctions
	longQuery      sqltext.StreamingSetScanner // scans the last Query that was too long to be analysed
}

// maxSyncedSettingsBytes limits the total size in bytes of the settings that follow a client. A client with more is pinned to its server
// connection.
const maxSyncedSettingsBytes = 64 << 10

// AddStatement records the possible effects of an SQL text that is sent to the server. The function tracked reports whether the server
// itself announces changes of a setting. Such a setting needs no inspection.
func (c *PossibleChanges) AddStatement(r *sqltext.SessionReport, tracked func(name string) bool) {
	for _, name := range r.SettingNames {
		if !ASCII(name) { // In another client's encoding, the name would mean another setting.
			c.addEffects(sqltext.LeavesInvisibleState)
		} else if !tracked(name) {
			c.setNames = sqltext.AppendUniqueNameUpToLimit(c.setNames, name)
			c.resetNames = without(c.resetNames, name)
			c.functionResets.forget(name)
			c.discards.changedAfterwards = true
		}
	}
	for _, name := range r.ResetNames {
		if !tracked(name) {
			c.resetNames = sqltext.AppendUniqueNameUpToLimit(c.resetNames, name)
		}
	}
	for _, name := range r.UserFunctions {
		c.calledFunctions = sqltext.AppendUniqueNameUpToLimit(c.calledFunctions, name)
	}
	c.addEffects(r.Effects)
	if len(c.setNames) >= sqltext.MaxReportNames || len(r.SettingNames) >= sqltext.MaxReportNames {
		c.addEffects(sqltext.LeavesInvisibleState)
	}
	if len(c.resetNames) >= sqltext.MaxReportNames || len(r.ResetNames) >= sqltext.MaxReportNames {
		c.addEffects(sqltext.ResetsAll)
	}
}

// SuspectSettings records settings that may have been set by server-side code which a statement runs. It skips those for which tracked is
// true.
func (c *PossibleChanges) SuspectSettings(names []string, tracked func(name string) bool) {
	for _, name := range names {
		c.discards.changedAfterwards = true
		switch {
		case tracked(name), slices.Contains(c.suspectedNames, name):
		case len(c.suspectedNames) < maxSuspectedSettings:
			c.suspectedNames = append(c.suspectedNames, name)
		default:
			c.addEffects(sqltext.RunsUnseenCode)
		}
	}
}

// maxSuspectedSettings limits the number of names that SuspectSettings and AddGuessedSettings each collect. The first list that
// AddGuessedSettings gets is kept whole, even if it is longer.
const maxSuspectedSettings = 4 * sqltext.MaxReportNames

// AddGuessedSettings records guesses at the names of custom settings. Code that could not be analysed may have set them. The caller must
// not change the slice afterwards.
func (c *PossibleChanges) AddGuessedSettings(names []string) {
	if c.guessedNames == nil {
		c.guessedNames = slices.Clip(names)
		return
	}
	for _, name := range names {
		if len(c.guessedNames) < maxSuspectedSettings && !slices.Contains(c.guessedNames, name) {
			c.guessedNames = append(c.guessedNames, name)
		}
	}
}

// SuspectAdvisoryLocks records that a statement runs code which takes a session-level advisory lock.
func (c *PossibleChanges) SuspectAdvisoryLocks() { c.mayLock = true }

// NoteInspectionResetDenied records that the server has refused the last Inspection, which resets some settings to learn their defaults
// (NeedsResetPrivilege). The session's role may lack the privilege for that.
func (c *PossibleChanges) NoteInspectionResetDenied() { c.resetWasRefused = true }

// MayHaveEffect reports whether a statement was sent that may have any of the effects in d. c may be nil.
func (c *PossibleChanges) MayHaveEffect(d sqltext.SessionEffects) bool {
	return c != nil && c.effects&d != 0
}

// BeginLongQuery starts the scan of a new Query message that is too long to be analysed. Its fragments go to ScanLongQueryFragment.
func (c *PossibleChanges) BeginLongQuery() { c.longQuery = sqltext.StreamingSetScanner{} }

// ScanLongQueryFragment looks for SET and LOAD in the next fragment of a Query that is too long to be analysed. Call it before the fragment
// is sent. It returns the names of the settings that the Query resets, as far as it has arrived.
func (c *PossibleChanges) ScanLongQueryFragment(piece []byte) (resetNames []string) {
	c.longQuery.Feed(piece)
	c.AddStatement(&sqltext.SessionReport{SettingNames: c.longQuery.CustomSettings}, func(string) bool { return false })
	c.longQuery.CustomSettings = nil
	if c.longQuery.FoundSetOrLoad {
		c.effects |= sqltext.TooLongAndMaySet
	}
	if c.longQuery.MaySetUnlistedName {
		c.addEffects(sqltext.LeavesInvisibleState)
	}
	return c.longQuery.ResetNames
}

// NoteAnswers updates the changes when answers arrive from the server. sawSetTag says that an answer had the command tag SET or LOAD. After
// a Query that was too long to be analysed, that tag may stand for a change that no inspection would find. allAnswered says that no more
// answers are outstanding.
func (c *PossibleChanges) NoteAnswers(sawSetTag, allAnswered bool) {
	if sawSetTag && c.MayHaveEffect(sqltext.TooLongAndMaySet) {
		c.addEffects(sqltext.LeavesInvisibleState | sqltext.LeavesPermanentState)
	}
	if allAnswered && !c.discards.allSucceeded() {
		c.discards = discardAllTracker{}
	}
	if allAnswered {
		c.effects &^= sqltext.TooLong | sqltext.TooLongAndMaySet
	}
}

// Inspection holds the queries that ask the server about a session's state when a transaction is over. They run on the connection where the
// changes were made. The zero value asks nothing.
type Inspection struct {
	SettingsSQL          string   // returns rows of three columns, for InspectionResult.AddRow
	ChecksSessionObjects bool     // SessionObjectsQuery runs as well
	ChecksAdvisoryLocks  bool     // AdvisoryLocksQuery runs as well
	listsAllSettings     bool     // SettingsSQL queries all settings
	guesses              []string // the names that SettingsSQL tries as custom settings
	// NeedsResetPrivilege says that SettingsSQL resets some settings to learn their defaults. The session's current role may lack the
	// privilege to change them.
	NeedsResetPrivilege bool
	InspectionConditions
}

// InspectionConditions are the inputs of BuildInspection other than the client's statements and its SessionState.
type InspectionConditions struct {
	// HadTemporarySchema says that the connection has had temporary objects. Each such object looks like new code to the guard, so the
	// search for new code must stay cheap.
	HadTemporarySchema bool
	// HadErrorOrRollback says that something has failed or was rolled back since the last Inspection.
	HadErrorOrRollback bool
	// KnownSettings are the names of the custom settings that are used in the database. Code that could not be analysed may have set any.
	KnownSettings []string
	InspectionRestrictions
}

// BuildInspection returns the queries that show what the recorded changes have done to the session, and stores them in LastInspection. The
// parameter kept is the client's state before the changes.
func (c *PossibleChanges) BuildInspection(kept SessionState, in InspectionConditions) (q Inspection) {
	q.InspectionConditions = in
	had := kept.Settings != Settings{}
	// After a SET that was refused or reset, a query by name may return the server's own value. The role may be unable to set that value on
	// another connection.
	mayBeRefused := in.HadErrorOrRollback && slices.ContainsFunc(c.setNames, isBuiltinSettingName)
	mayHaveSettings := had || len(c.setNames) > 0 || len(c.suspectedNames) > 0
	mayHaveLostAny := mayHaveSettings && c.hasUnclearReset(in.HadErrorOrRollback)
	q.listsAllSettings = c.MayHaveEffect(sqltext.RunsUnseenCode) || mayHaveLostAny || mayBeRefused
	q.listsAllSettings = q.listsAllSettings || c.mayHaveReset(kept.StartupSettings) || c.resetWasRefused
	q.ChecksSessionObjects = c.effects&(sqltext.MayPinSession|sqltext.RunsUnseenCode) != 0 || kept.Pins&^PinUnmovableState != 0 && c.effects&(sqltext.MayUnpinSession|sqltext.ResetsSettings|sqltext.ResetsAll) != 0
	expectsLocks := c.mayLock || q.ChecksSessionObjects && kept.Pins&PinAdvisoryLocks != 0
	q.ChecksAdvisoryLocks = expectsLocks || c.MayHaveEffect(sqltext.RunsUnseenCode)
	q.ChecksSessionObjects = q.ChecksSessionObjects || q.ChecksAdvisoryLocks
	q.ChecksAdvisoryLocks = q.ChecksAdvisoryLocks && !in.CannotListLocks

	var parts []string
	names := slices.Concat(c.setNames, c.suspectedNames)
	slices.Sort(names)
	names = slices.Compact(names)
	lacksList := in.CannotListSettings && !mayBeRefused
	switch {
	case q.listsAllSettings && lacksList:
		parts = append(parts, noSettingsQuery)
		names = allSettingNames(kept.Settings, names)
	case q.listsAllSettings:
		parts = append(parts, settingsQuery(in.Catalogs))
		names = append(customSettingNames(kept.Settings, names), roleSettingName)
	default:
		for _, name := range c.resetNames {
			if _, isKept := kept.Settings.Value(name); isKept || slices.Contains(names, name) {
				q.NeedsResetPrivilege = true
				parts = append(parts, possiblyResetSettingQuery(name))
				names = without(names, name)
			}
		}
	}
	for _, name := range names {
		if isBuiltinSettingName(name) || c.resetWasRefused && lacksList {
			parts = append(parts, settingValueQuery(name))
			continue
		}
		q.NeedsResetPrivilege = !q.listsAllSettings || lacksList
		parts = append(parts, customSettingQuery(name, q.listsAllSettings))
	}
	if q.listsAllSettings {
		q.guesses = c.guessesFor(in)
	}
	if len(q.guesses) > 0 {
		parts = append(parts, guessedSettingsQuery(`pg_catalog.unnest(ARRAY[`+quoteLiteralList(q.guesses)+`]) AS guess`))
	}
	if q.listsAllSettings && len(c.calledFunctions) > 0 && in.Catalogs == CanReadAllCatalogs {
		parts = append(parts, functionSourcesQuery(c.calledFunctions))
	}
	if c.KnownCode != (KnownCode{}) && in.Catalogs == CanReadAllCatalogs {
		parts = append(parts, c.KnownCode.newSettingsQuery(!in.HadTemporarySchema))
	}
	q.SettingsSQL = strings.Join(parts, " UNION ALL ")
	c.LastInspection = q
	return q
}

// guessesFor returns the sorted names that an Inspection tries as custom settings.
func (c *PossibleChanges) guessesFor(in InspectionConditions) []string {
	names := slices.Clone(c.guessedNames)
	if c.MayHaveEffect(sqltext.RunsUnseenCode) {
		names = append(names, in.KnownSettings...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), in.isDenied)
}

// hasUnclearReset reports whether a statement had a reset whose outcome only the list of all settings can show. After an error or a
// rollback every reset is unclear, because the server may refuse possiblyResetSettingQuery too.
func (c *PossibleChanges) hasUnclearReset(hadErrorOrRollback bool) bool {
	isUnknown := func(name string) bool { return name == "" || !ASCII(name) }
	mayHaveFailed := hadErrorOrRollback && c.MayHaveEffect(sqltext.ResetsSettings)
	return c.MayHaveEffect(sqltext.ResetsAll) || mayHaveFailed || slices.ContainsFunc(c.resetNames, isUnknown)
}

func without(names []string, name string) []string {
	return slices.DeleteFunc(names, func(other string) bool { return other == name })
}

// mayHaveReset reports whether server-side code may have reset one of the given settings. A query by name would then return the server's
// own value, which would be mistaken for a value that the code has set. Only pg_settings tells the two apart.
func (c *PossibleChanges) mayHaveReset(settings Settings) bool {
	return slices.ContainsFunc(c.suspectedNames, func(name string) bool {
		_, found := settings.Value(name)
		return found && isBuiltinSettingName(name) && name != roleSettingName
	})
}

// isBuiltinSettingName reports whether name has no dot. pg_settings lists the settings with such names, apart from a few such as role.
func isBuiltinSettingName(name string) bool { return !strings.Contains(name, ".") }

// allSettingNames returns "role", the names of the kept settings and the changed names, sorted and without duplicates.
func allSettingNames(kept Settings, changed []string) []string {
	names := append([]string{roleSettingName}, changed...)
	for _, x := range kept.List() {
		names = append(names, x.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// customSettingNames returns the names with a dot among the kept and the changed settings. pg_settings may not list them, because no
// extension may have declared them.
func customSettingNames(kept Settings, changed []string) (names []string) {
	for _, x := range kept.List() {
		if strings.Contains(x.Name, ".") {
			names = append(names, x.Name)
		}
	}
	for _, name := range changed {
		if strings.Contains(name, ".") && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// InspectionResult collects the rows that the server returns for an Inspection.
type InspectionResult struct {
	settings             []Setting
	privileged, unset    []string // names of settings
	atDefault            []string
	pins                 Pins
	sharedStatementCount int
	hasStatementCount    bool
	// HasTempSchema says that the connection has, or has had, temporary objects.
	HasTempSchema bool
	// HasLoadedFDW says that the session has loaded postgres_fdw, and so may have sessions on other servers.
	HasLoadedFDW bool
	// HasHiddenState says that the session has a dblink connection or a temporary replication slot. IsUncheckable says that it may have one
	// which the check could not show.
	HasHiddenState, IsUncheckable bool
	// FunctionSources has the bodies of the called functions that may leave state which no query shows.
	FunctionSources []FunctionSource
}

// FunctionSource is the body of a function.
type FunctionSource struct {
	Language string
	Text     []byte
}

// UnknownFunctions returns the names of the user functions that were called by statements whose side effects the catalog could not
// determine.
func (c *PossibleChanges) UnknownFunctions() []string { return c.calledFunctions }

// HasFewerPreparedThan reports whether the inspection has counted fewer than n shared prepared statements on the connection. In that case
// SQL has deallocated some.
func (a *InspectionResult) HasFewerPreparedThan(n int) bool {
	return a.hasStatementCount && a.sharedStatementCount < n
}

// AddRow records one row of an Inspection. The arguments are its three columns, with nil for NULL.
func (a *InspectionResult) AddRow(kind, name, value []byte) {
	setting := string(sqltext.LowerInPlace(slices.Clone(name)))
	switch {
	case len(kind) == 1 && kind[0] == 'p' && len(name) == 1:
		a.pins |= 1 << (name[0] - '0')
	case string(kind) == "t":
		a.HasTempSchema = true
	case string(kind) == "f":
		text, _ := hex.AppendDecode(nil, value) // The server has encoded it.
		a.FunctionSources = append(a.FunctionSources, FunctionSource{Language: string(name), Text: text})
	case string(kind) == "r":
		a.HasLoadedFDW = true
	case string(kind) == hiddenStateRow:
		a.HasHiddenState = true
	case string(kind) == uncheckableRow:
		a.IsUncheckable = true
	case string(kind) == "d":
		a.unset = append(a.unset, setting)
	case string(kind) == "n":
		a.sharedStatementCount, _ = strconv.Atoi(setting) // After an error, a count of 0 is the safe assumption.
		a.hasStatementCount = true
		if string(value) == "true" {
			a.pins |= PinSQLPrepared
		}
	case value == nil, setting == "transaction_isolation", setting == "transaction_read_only", setting == "transaction_deferrable":
	default:
		plain, err := hex.DecodeString(string(value))
		if err != nil {
			a.pins |= PinUnmovableState
		}
		if string(kind) == "e" {
			a.atDefault = append(a.atDefault, setting)
		}
		if string(kind) == "v" {
			a.privileged = append(a.privileged, setting)
		}
		a.settings = append(a.settings, Setting{Name: setting, Value: string(plain), IsReset: string(kind) == "c"})
	}
}

// Pins returns the reasons for pinning that the rows have shown.
func (a *InspectionResult) Pins() Pins { return a.pins }

// StateAfterInspection returns the client's new state. It combines the state before the changes (kept) with the rows (a) that the
// inspection q has returned. Rows of settings for which the function tracked returns true are ignored.
func (c *PossibleChanges) StateAfterInspection(kept SessionState, q Inspection, a *InspectionResult, tracked func(name string) bool) SessionState {
	var list []Setting
	if !q.listsAllSettings {
		asked := slices.Concat(c.setNames, c.suspectedNames, c.resetNames)
		list = slices.DeleteFunc(kept.Settings.List(), func(x Setting) bool { return slices.Contains(asked, x.Name) })
	}
	// The role "none" is the usual state after a login. It is kept as a setting only if the client has asked for it.
	was, _ := kept.Settings.Value(roleSettingName)
	roleless := was == "none" || slices.Contains(c.setNames, roleSettingName) || slices.Contains(c.suspectedNames, roleSettingName)
	pins := kept.Pins & PinUnmovableState
	if !q.ChecksSessionObjects {
		pins = kept.Pins &^ PinInspectionFailed
	}
	if c.MayHaveEffect(sqltext.LeavesInvisibleState) {
		pins |= PinUnmovableState
	}
	if c.discards.allSucceeded() && !c.discards.unmovableAfterwards {
		pins &^= PinUnmovableState
	}
	for _, x := range a.settings {
		_, had := kept.Settings.Value(x.Name)
		x.IsReset = x.IsReset && !c.hasEmptyValue(x.Name, kept, q.HadErrorOrRollback)
		switch {
		case tracked(x.Name), x == Setting{Name: roleSettingName, Value: "none"} && !roleless, slices.Contains(a.unset, x.Name):
		case c.isMaskedReset(x.Name, a):
		case slices.Contains(a.privileged, x.Name) && !had && !slices.Contains(c.setNames, x.Name):
			// A function has set it with its owner's privileges.
			pins |= PinUnmovableState
		default:
			list = append(list, x)
		}
	}
	size := 0
	for _, x := range list {
		size += len(x.Name) + len(x.Value)
	}
	if size > maxSyncedSettingsBytes {
		list = nil
		pins |= PinUnmovableState
	}
	if q.Catalogs == CannotReadCatalogs && a.HasTempSchema { // The server cannot say whether the temporary schema is empty, so the SQL texts decide.
		hasOlderObjects := kept.Pins&PinTempObjects != 0 && !c.discards.allSucceeded()
		if hasOlderObjects || c.MayHaveEffect(sqltext.CreatesTempObject) {
			pins |= PinTempObjects
		}
	}
	if q.CannotListLocks && c.isKnownToHaveLocks(kept) {
		pins |= PinAdvisoryLocks
	}
	return SessionState{Settings: MakeSettings(list), Pins: pins | a.pins}
}

// hasEmptyValue reports whether the client has itself assigned the empty string to a custom setting that reads as empty. The server shows
// the same after a reset, but an extension that another connection has loaded would then use its default.
func (c *PossibleChanges) hasEmptyValue(name string, kept SessionState, hadErrorOrRollback bool) bool {
	switch atStartup, isInStartup := kept.StartupSettings.Value(name); {
	case isInStartup && atStartup == "": // This connection may have logged in with that value, and another one with a default that is not empty.
		return true
	case c.MayHaveEffect(sqltext.ResetsAll), slices.Contains(c.resetNames, name), slices.Contains(c.suspectedNames, name):
		return false
	case slices.Contains(c.setNames, name) && !hadErrorOrRollback:
		return c.MayHaveEffect(sqltext.AssignsEmptyValue)
	}
	before, had := kept.Settings.Find(name)
	return had && before == Setting{Name: name}
}

// isKnownToHaveLocks reports whether the session holds advisory locks, judging by the SQL texts alone. Older locks count as released only
// after a DISCARD ALL that has succeeded.
func (c *PossibleChanges) isKnownToHaveLocks(kept SessionState) bool {
	isGuess := c.MayHaveEffect(sqltext.RunsUnseenCode) && !c.MayHaveEffect(sqltext.PinsSession)
	hasOlderLocks := kept.Pins&PinAdvisoryLocks != 0 && !c.discards.allSucceeded()
	return hasOlderLocks || c.mayLock && !isGuess
}

// ResetSettingsSQL is the SQL that removes all settings of a session, those with unknown names included.
const ResetSettingsSQL = "RESET ROLE;RESET ALL"

// DiscardSequencesSQL is the SQL that makes a session forget what currval and lastval return.
const DiscardSequencesSQL = "DISCARD SEQUENCES"

// ReseedRandomSQL is the SQL that undoes a setseed(). The clock makes the new seed independent of the old one. It returns no row.
const ReseedRandomSQL = "SELECT WHERE pg_catalog.setseed(pg_catalog.hashtextextended(pg_catalog.concat(pg_catalog.random(), pg_catalog.clock_timestamp()," +
	" pg_catalog.pg_backend_pid()), 0)::pg_catalog.float8 OPERATOR(pg_catalog./) 9.3e18) IS NULL"

// AdvisoryUnlockAllSQL is the SQL that releases a session's advisory locks.
const AdvisoryUnlockAllSQL = "SELECT pg_catalog.pg_advisory_unlock_all()"

// ResetSessionSQL is the SQL that removes the state that any client may have left on a server connection. It does not remove statements
// made with PREPARE, nor state that no query shows (sqltext.LeavesInvisibleState). Unlike DISCARD ALL, it keeps the prepared statements
// that clients share, and the numbers that sequences have cached, together with the values of currval() and lastval().
const ResetSessionSQL = "CLOSE ALL;SET SESSION AUTHORIZATION DEFAULT;RESET ROLE;RESET ALL;UNLISTEN *;SELECT pg_catalog.pg_advisory_unlock_all();" +
	"DISCARD TEMP"
