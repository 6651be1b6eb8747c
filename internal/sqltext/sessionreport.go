package sqltext

import (
	"bytes"
	"slices"
)

// SessionEffects is a set of the effects that a SQL text may have on the session in which it runs.
type SessionEffects uint32

// The bits of SessionEffects. Each comment says what the text may do.
const (
	ChangesSettings        SessionEffects = 1 << iota // changes settings: SessionReport.SettingNames
	ResetsSettings                                    // resets some settings to their login values: SessionReport.ResetNames
	ResetsAll                                         // resets all settings
	MayPinSession                                     // leaves state that cannot move to another server connection
	MayUnpinSession                                   // removes state that pins the session
	Listens                                           // LISTEN, UNLISTEN: SessionReport.ListenCommands
	RunsUnseenCode                                    // runs code that the analysis cannot see
	LeavesInvisibleState                              // leaves state that no query shows
	ReadsCurrval                                      // reads the session's last value of a sequence (currval, lastval)
	PinsSession                                       // certainly leaves pinning state beyond its transaction, if it succeeds
	AffectsParsing                                    // changes settings or definitions that later parses depend on, perhaps only for the transaction
	TooLong                                           // is too long, and was not analyzed
	DeallocatesAll                                    // drops all prepared statements
	CallsUserCode                                     // calls SessionReport.UserFunctions or a procedure; the catalog has their effects
	RunsSQLPrepare                                    // runs the SQL command PREPARE
	TooLongAndMaySet                                  // is TooLong, and may be a LOAD or a SET for the session
	SetsTempBuffers                                   // sets TempBuffersSetting, perhaps only until the transaction ends
	LeavesPermanentState                              // leaves invisible state that only closing the connection removes
	LoadsLibrary                                      // runs LOAD, which leaves permanent state unless SessionReport.LoadedLibrary is loaded already
	SetsLibraryPath                                   // sets LibraryPathSetting, perhaps only until the transaction ends
	DeallocatesSome                                   // has a DEALLOCATE that Facts.DeallocatedName omits: among other statements, in DO, or in an ambiguous text
	CreatesTempObject                                 // has a CREATE TEMP whose object outlives its transaction
	CreatesReplicationSlot                            // creates a replication slot, which may be temporary
	AssignsEmptyValue                                 // gives one of SessionReport.SettingNames the empty string, which can look like a reset afterwards
)

// SessionReport describes what a SQL text may do to its session. It is immutable once the analysis has returned it.
type SessionReport struct {
	Effects            SessionEffects
	SignalsBackend     bool                 // the text calls pg_cancel_backend() or pg_terminate_backend()
	SettingNames       []string             // settings that are changed, in lower case
	ResetNames         []string             // settings that are reset and not set again, in lower case; "" for an unknown name
	UserFunctions      []string             // called functions that are not built in, without their schemas
	SettingNameParams  []int                // the n of each $n whose value names a changed setting
	LocalSettingParams []int                // like SettingNameParams, for changes that end with the transaction
	SettingValueParams []int                // the n of each $n that is the value of a changed setting
	DeallocatedNames   []string             // the names in all DEALLOCATE statements, in order; nil if the text is ambiguous
	ExecutedName       string               // the name in a text that is one EXECUTE, also inside EXPLAIN or CREATE TABLE AS
	LoadedLibrary      string               // the name in a LOAD
	SettingsRead       string               // the custom settings that the text reads, as AppendSettingsRead lists them
	SettingsTested     string               // those of them whose absence makes a difference, as AppendSettingsTested lists them
	SettingsCreated    string               // the custom settings that the text sets in any way, as AppendSettingsCreated lists them
	ListenCommands     []ListenCommand      // the LISTEN and UNLISTEN statements, in order
	DDLTargets         []DatabaseRoleTarget // targets of the statements with NeedsUnusedDatabase or ChangesLogins
}

// MayHaveEffect reports whether the text may have any of the effects d. r may be nil.
func (r *SessionReport) MayHaveEffect(d SessionEffects) bool { return r != nil && r.Effects&d != 0 }

func (r *SessionReport) isNeutral() bool {
	return r.Effects == 0 && r.LocalSettingParams == nil && !r.SignalsBackend
}

// ListenCommand is a LISTEN or UNLISTEN statement. It occupies text[Start:End], which includes its semicolon if it has one. An UNLISTEN
// with an empty Channel is UNLISTEN *.
type ListenCommand struct {
	Channel    string
	Unlisten   bool
	Start, End int
}

// MaxAnalyzedBytes is the length of the longest text that is fully analyzed. For a longer text, inspecting the session on the server costs
// less than the analysis.
const MaxAnalyzedBytes = 256 << 10

// worstCaseEffects are the effects that are assumed for a text that cannot be analyzed with certainty.
const worstCaseEffects = RunsUnseenCode | MayPinSession | AffectsParsing | DeallocatesAll

var (
	tooLongReport    = &SessionReport{Effects: worstCaseEffects | TooLong}
	tooLongSetReport = &SessionReport{Effects: worstCaseEffects | TooLong | TooLongAndMaySet}
)

// UnanalyzedFacts returns the Facts to assume for a text that is too long to analyze, or has not arrived completely.
func UnanalyzedFacts() Facts { return Facts{Session: tooLongReport, Traits: MayChangeCatalog} }

// MaxReportNames bounds each list in a SessionReport, except ListenCommands and DeallocatedNames. A list of this length may be incomplete.
const MaxReportNames = 256

// AppendUniqueNameUpToLimit appends name to names, unless names already contains it or has MaxReportNames entries.
func AppendUniqueNameUpToLimit(names []string, name string) []string {
	if len(names) >= MaxReportNames || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// WithBoundParams returns the report for one execution of SQL that gives settings or their values as parameters, as in set_config($1, $2, …).
// value returns the value of $n, or nil if that value is NULL or not known.
func (r *SessionReport) WithBoundParams(value func(n int) []byte) *SessionReport {
	bound := analyzer{SessionReport: *r}
	bound.SettingNames = slices.Clone(r.SettingNames)
	bound.SettingNameParams = nil
	bound.ResetNames = slices.Clone(r.ResetNames)
	for _, n := range r.SettingNameParams {
		if name := value(n); name == nil || len(name) > 4*MaxNameBytes || bytes.IndexByte(name, 0) >= 0 {
			bound.Effects |= LeavesInvisibleState
		} else {
			bound.recordSettingChange(LowerInPlace(bytes.Clone(name)), false)
		}
	}
	for _, n := range r.SettingValueParams {
		if assigned := value(n); assigned != nil && len(assigned) == 0 {
			bound.Effects |= AssignsEmptyValue
		}
	}
	return &bound.SessionReport
}

// LocalSetAffectsParsing reports whether one execution of a call such as set_config($1, …, true) may change a setting that affects parsing
// (ParseTimeSettings) or query plans. value returns the value of $n, or nil if that value is not known.
func (r *SessionReport) LocalSetAffectsParsing(value func(n int) []byte) bool {
	for _, n := range r.LocalSettingParams {
		if name := value(n); name == nil || affectsParsingOrPlan(name) {
			return true
		}
	}
	return false
}

// LibraryPathSetting is the setting that decides which file the name of a library stands for.
const LibraryPathSetting = "dynamic_library_path"

// TempBuffersSetting is the only setting that can become unchangeable: once a server process has used a temporary table, it refuses to
// change the setting for the rest of its life.
const TempBuffersSetting = "temp_buffers"

// SetsTempBuffers reports whether one execution of the text sets TempBuffersSetting. value is as for WithBoundParams. r may be nil.
func (r *SessionReport) SetsTempBuffers(value func(n int) []byte) bool {
	if r == nil {
		return false
	}
	isItsName := func(n int) bool { return equalsLower(value(n), TempBuffersSetting) }
	return r.MayHaveEffect(SetsTempBuffers) || slices.ContainsFunc(r.SettingNameParams, isItsName) || slices.ContainsFunc(r.LocalSettingParams, isItsName)
}
