package backend

import (
	"strings"

	"fencepost/internal/mono"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// serverSession is the state of the server's session that outlasts a client. In transaction and statement mode, the next client's
// session compares it with its own state, and changes what differs.
type serverSession struct {
	// told has the parameters as the server has reported them last.
	told Told
	// initial is what told.Params will be after a RESET ALL.
	initial Params
	// settings are the other settings that the session was given.
	settings state.Settings

	// began has the settings that the session had right after its login. ALTER ROLE … SET or a new login trigger changes what later
	// logins get, and this connection is then replaced, so that a new client sees what it would see on a connection of its own.
	began Beginning
	// verifiedAt is when a new login was last known to get the same settings.
	verifiedAt mono.Time
	// roleCheckedAt is explained at RoleCheckedAt.
	roleCheckedAt mono.Time
	// verifiedWith is the catalog's text of the role's and the database's settings that last agreed with began, or nil before that.
	verifiedWith *string

	// lastClient has left ownResidue, and the clients before it have left foreignResidue.
	lastClient                 uint64
	ownResidue, foreignResidue Residue
	exposure                   exposure // newcode.go
	// listens is set if the session may listen to channels. The next cleaning ends that. A cleaning is what the backend does by
	// itself before it returns to the pool with state left on it, such as a ROLLBACK, an UNLISTEN or the reset query.
	listens bool
	// needsReset is set if the session has more state than this struct describes. The next cleaning resets it.
	needsReset bool

	tempBuffers TempBuffers
	inspections inspections
	// convertedUnder is zero unless the session HasConversions.
	convertedUnder Formats

	// reading caches the values of the settings that change what SQL means, such as search_path. Each Bind of a named statement needs them.
	reading reading
	// reported caches what recent ParameterStatus messages have made of told, so that a repeated message allocates nothing.
	reported reported
}

// Residue is state that a client may leave in a session, that no query can show, and that does not keep the client on the connection.
// It is removed when another client comes.
type Residue uint8

// The kinds of residue.
const (
	// UnlistedSettings are settings beyond the backend's Params and Settings, which a function may have changed.
	UnlistedSettings Residue = 1 << iota
	// SequenceValues are what currval() and lastval() return.
	SequenceValues
	// FoldedPlans are cached plans in which an IMMUTABLE function was replaced by the value that it had for that client.
	FoldedPlans
	// RandomSeed is the effect of a setseed() in code that Fencepost could not read.
	RandomSeed
	// UnseenLocks are advisory locks for which the server was not asked. UnseenObjects are such temporary objects, cursors and channels.
	UnseenLocks
	UnseenObjects
	// RemoteSessions are the sessions that postgres_fdw keeps on other servers, with their settings and locks.
	RemoteSessions
	// Irremovable is state that only the end of the session removes. The connection is closed when another client comes.
	Irremovable
)

// Has reports whether r has any of the given kinds.
func (r Residue) Has(kinds Residue) bool { return r&kinds != 0 }

// Told returns the parameters as the server has reported them last.
func (b *Backend) Told() Told { return b.told }

// Params are the reported parameters that Fencepost sets for each client, such as TimeZone and application_name.
func (b *Backend) Params() Params { return b.told.Params }

// Reports are the other reported parameters, such as is_superuser. A change in them shows that a function has changed the session.
func (b *Backend) Reports() Params { return b.told.Reports }

// InitialParams is what Params will be after a RESET ALL.
func (b *Backend) InitialParams() Params { return b.initial }

// Began returns the settings that the session had right after its login.
func (b *Backend) Began() Beginning { return b.began }

// Settings are the session's settings that the server does not report.
func (b *Backend) Settings() state.Settings { return b.settings }

// NoteSettings notes that the session has these settings now, and that some residue was removed on the way.
func (b *Backend) NoteSettings(settings state.Settings, removed Residue) {
	b.settings = settings
	b.NoteRemoved(removed)
}

// NoteRemoved notes that other clients' residue of some kind is gone from the session.
func (b *Backend) NoteRemoved(removed Residue) {
	b.foreignResidue &^= removed
	b.exposure.noteRemoved(removed)
}

// VerifiedAt is when a new login was last known to begin as this session did.
func (b *Backend) VerifiedAt() mono.Time { return b.verifiedAt }

// NoteVerified sets VerifiedAt to the time at which a successful check was sent.
func (b *Backend) NoteVerified(sent mono.Time) { b.verifiedAt = sent }

// LastClient is the client that ChangeClient has named last.
func (b *Backend) LastClient() uint64 { return b.lastClient }

// ChangeClient notes that another client than the last one begins to use the session. All residue counts as foreign from now on.
func (b *Backend) ChangeClient(id uint64) {
	b.lastClient = id
	b.foreignResidue |= b.ownResidue
	b.ownResidue = 0
	b.exposure.changeClient()
}

// OwnResidue is what the LastClient has left in its earlier leases.
func (b *Backend) OwnResidue() Residue { return b.ownResidue }

// ForeignResidue is what the clients before the LastClient have left.
func (b *Backend) ForeignResidue() Residue { return b.foreignResidue }

// SuspectResidue notes that the session may have residue that is not the present client's.
func (b *Backend) SuspectResidue(r Residue) { b.foreignResidue |= r }

// NoteListening notes that the session may listen to channels. Until the next cleaning, the holder gets each notification
// in a call of its own.
func (b *Backend) NoteListening() { b.listens = true }

// Listens reports whether NoteListening was called since the last cleaning.
func (b *Backend) Listens() bool { return b.listens }

// NeedsReset reports whether a holder has left state that only a reset removes.
func (b *Backend) NeedsReset() bool { return b.needsReset }

// beginSession notes how the session has begun, from what the server has said at the login.
func (b *Backend) beginSession() {
	names := b.deps.Names
	values := UnknownValues(len(names))
	reports := NoReports
	for name, value := range b.login.Params {
		if i := names.Index(name); i >= 0 {
			values[i] = value
		} else {
			reports = reports.Reported(names, name, value)
		}
	}
	b.told = Told{Params: MakeParams(values), Reports: reports}

	triggered := b.login.Triggered.Settings
	isAmongParams := names.Reported(b.told.Params)
	triggeredExceptParams := state.Settings{}.Beside(triggered, isAmongParams)
	b.began = Beginning{Told: b.told, Triggered: triggered, Settings: triggeredExceptParams, Identity: makeIdentity(b.login.Origin.Identity)}
	b.settings = b.began.Settings
	b.roleCheckedAt = b.verifiedAt
	b.initial = b.told.Params
	for i, name := range names {
		if b.began.IsSetByTrigger(name) {
			// A reset does not lead back to what a login trigger has set. anyValue equals no real value, so the parameter is set again.
			b.initial = b.initial.With(i, anyValue)
		}
	}
}

// noteReset notes what a reset query has removed for certain.
func (b *Backend) noteReset(sql string) {
	sql = strings.ToUpper(sql)
	var removed Residue
	if strings.Contains(sql, "RESET ALL") {
		removed |= UnlistedSettings
	}
	if strings.Contains(sql, "DISCARD SEQUENCES") {
		removed |= SequenceValues
	}
	if strings.Contains(sql, "DISCARD ALL") {
		removed = UnlistedSettings | SequenceValues | FoldedPlans | UnseenLocks | UnseenObjects
	}
	b.ownResidue &^= removed
	b.NoteRemoved(removed)

	mayResetSome := sql != "" && sql != unlisten
	switch {
	case removed.Has(UnlistedSettings):
		b.settings = state.Settings{}
	case mayResetSome && b.began.Settings != (state.Settings{}):
		b.foreignResidue |= UnlistedSettings // nobody knows which settings of the login triggers are left
	}
}

// prepareDiscard goes before a reset query. While the default isolation level is SERIALIZABLE, a standby refuses DISCARD ALL, and a
// read-only DEFERRABLE session waits for other transactions. DISCARD ALL cannot share a transaction with ownsql.ReadCommitted. So
// the session's default is changed first, without waiting for the answer, and DISCARD ALL takes that back. That is done whatever
// the level is, because the server does not report it.
func (b *Backend) prepareDiscard(reset string) {
	hasPoolerInBetween := b.shadowed // which might send the two queries to different sessions
	if hasPoolerInBetween || !strings.EqualFold(strings.Trim(reset, "; "), "DISCARD ALL") {
		return
	}
	if b.KeepsEndedRole() {
		b.conversation.Sent(wire.MsgQuery)
		b.conn.Write(wire.AppendQuery(nil, "RESET ROLE"))
	}
	proof := b.login.Proof // the server's answer to the query about its role at the login
	reportedReadOnly := b.login.Params[hotStandby] == "on" || reportNames.Value(b.told.Reports, reportNames[ReadOnly]) == "on"
	provedReadOnly := proof != nil && (proof.InRecovery || proof.ReadOnlySource != "")
	if reportedReadOnly || provedReadOnly {
		b.conversation.Sent(wire.MsgQuery)
		b.conn.Write(wire.AppendQuery(nil, "SET default_transaction_isolation = 'read committed'"))
	}
}

// TempBuffers is what is known of a session's memory for temporary tables. Its first use fixes its size, and no reset undoes that.
type TempBuffers struct {
	MayBeFixed bool
	// Size is as in state.Settings.TempBuffers, or negative if it is not known.
	Size int64
	// OnlyUser is the client that may have fixed the size, or 0 if there are several.
	OnlyUser uint64
}

// TempBuffers returns that for the holder to read and change.
func (b *Backend) TempBuffers() *TempBuffers { return &b.tempBuffers }
