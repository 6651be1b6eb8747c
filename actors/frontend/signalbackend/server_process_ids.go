package signalbackend

import (
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"fencepost/actors/backend/reportedpid"
	"fencepost/actors/frontend/cancelkey"
	"fencepost/actors/frontend/relay"
	"fencepost/actors/frontend/shared"
	"fencepost/internal/catalog"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// ambiguityCheck refuses a statement that would signal a server process by an ID from pg_backend_pid(), if that process may be serving
// another client by now. It holds the Query or Bind back while all Fencepost processes are asked about the IDs.
type ambiguityCheck struct {
	relay.BaseFeature
	caller *caller
	lease  *relay.Lease
	// pending is the check of the present message, or nil.
	pending *pendingCheck
}

type pendingCheck struct {
	isAnswered bool
	refusal    *pgerr.Error
}

const (
	// maxCheckedIDs is how many IDs of one statement are checked one by one. More count as reportedpid.AnyProcess.
	maxCheckedIDs = 256
	// checkTimeout is how long the other Fencepost processes may take to answer.
	checkTimeout = 2 * time.Second
)

// OnLeaseEnd implements relay.Feature.
func (a *ambiguityCheck) OnLeaseEnd() { a.pending = nil }

// BlocksClientInput implements relay.Feature.
func (a *ambiguityCheck) BlocksClientInput(bool) bool {
	return a.pending != nil && !a.pending.isAnswered
}

// BeforeSend implements relay.Feature.
func (a *ambiguityCheck) BeforeSend(*relay.ChunkForwarder, request.Message) { a.pending = nil }

// CheckMessage implements relay.Feature.
func (a *ambiguityCheck) CheckMessage(r *relay.ChunkForwarder, m request.Message) *pgerr.Error {
	switch p := a.pending; {
	case m.Type != wire.MsgQuery && m.Type != wire.MsgBind, r.Server.SkipsUntilSync():
	case p == nil:
		a.holdIfSignal(r, m)
	case !p.isAnswered:
		r.IsStopped = true
	case p.refusal != nil:
		return r.Refuse(m, p.refusal)
	}
	return nil
}

func (a *ambiguityCheck) holdIfSignal(r *relay.ChunkForwarder, m request.Message) {
	if !r.IsOutsideReplay() {
		return
	}
	if !m.IsComplete() && m.Len() <= maxRequestBytes {
		r.IsStopped = true
		return
	}
	ids := a.serverProcessIDs(r, m)
	if len(ids) == 0 {
		return
	}
	signal := cancelkey.Signal{Action: cancelkey.CheckServerProcess, SenderRole: r.ClusterHash()}
	if listedAt := r.Session.KnownProcesses.ListedAt(r.Now()); listedAt != 0 {
		signal.ClientTag = uint64(max(r.Now().Sub(listedAt), 1))
	}
	p := new(pendingCheck)
	a.pending = p
	r.IsStopped = true
	if r.Server.NeedsSync() { // The client's input stays paused until a prelude in front of this batch is answered.
		sendAndWait(r, nil)
	}
	ask := func() callOutcome { return callOutcome{err: a.caller.askAboutServerProcesses(signal, ids)} }
	a.caller.inBackground(ask, func(o callOutcome) relay.ResponderDecision {
		*p = pendingCheck{isAnswered: true, refusal: o.err}
		return relay.ResponderDecision{}
	})
}

// askAboutServerProcesses returns the error for the first ID that must not be signalled, or nil. It blocks.
func (c *caller) askAboutServerProcesses(signal cancelkey.Signal, ids []uint32) *pgerr.Error {
	hasListed := signal.ClientTag != 0
	for _, signal.ProcessID = range ids {
		switch result := c.sendAndAwaitResult(signal, checkTimeout); {
		case result.Flags&cancelkey.Ambiguous != 0:
			return pgerr.ServerProcessAmbiguous(signal.ProcessID)
		case result.Flags&cancelkey.Unconfirmed == 0:
		case hasListed: // A silent member must not keep a DBA from acting.
			return nil
		default:
			return pgerr.ServerProcessUnchecked()
		}
	}
	return nil
}

// serverProcessIDs returns the IDs that a Query or Bind may signal on the server, other than those that it finds in pg_stat_activity.
func (a *ambiguityCheck) serverProcessIDs(r *relay.ChunkForwarder, m request.Message) (ids []uint32) {
	text, facts := m.SQLText(), r.LastSQL.Facts
	var bind request.Bind
	if m.Type == wire.MsgBind {
		bind, _ = m.AsBind()
		text, facts = a.preparedStatement(bind.Statement)
	}
	throughFunction := r.CallsSignallingFunction(facts, text)
	if !throughFunction && !relay.MaySignalServerProcess(facts) {
		return nil
	}
	targets := sqltext.FindSignalTargets(text, throughFunction)
	for _, constant := range targets.Constants {
		ids = appendDecimalIDs(ids, constant)
	}
	for _, n := range targets.Parameters {
		ids = appendParameterIDs(ids, bind.Parameter(n))
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	if targets.IsComputed && !a.choosesFromProcessList(facts, text) || len(ids) > maxCheckedIDs {
		return []uint32{reportedpid.AnyProcess}
	}
	return ids
}

func (a *ambiguityCheck) preparedStatement(name []byte) ([]byte, sqltext.Facts) {
	if a.lease.Mode == shared.SessionMode {
		text := a.lease.SessionModeStatements().Find(name).Text
		return text, sqltext.Analyze(text, nil)
	}
	names := a.lease.Session.PreparedNames
	if names == nil || names.Facts(name).Session == nil {
		return nil, sqltext.Facts{}
	}
	return names.Known(name), names.Facts(name)
}

// choosesFromProcessList reports whether a statement reads pg_stat_activity or a similar view, and does not match its rows with a table
// that may have remembered IDs.
func (a *ambiguityCheck) choosesFromProcessList(facts sqltext.Facts, text []byte) bool {
	if !facts.Has(sqltext.ListsProcesses) && !a.reachesProcessList(text) {
		return false
	}
	mayHaveRememberedIDs := func(table string) bool { return !a.reachesProcessList([]byte(`TABLE "` + table + `"`)) }
	return !slices.ContainsFunc(sqltext.TablesMatchedWithPID(text), mayHaveRememberedIDs)
}

// reachesProcessList reports whether a text reads pg_stat_activity or a similar view through a user's view or function.
func (a *ambiguityCheck) reachesProcessList(text []byte) bool {
	return a.lease.Route.CatalogWatch != nil && a.lease.CatalogWatch().LatestCatalog().IndirectEffectsOf(text).Flags&catalog.ListsProcesses != 0
}

// appendParameterIDs appends the IDs in a parameter's value, which is an integer or an array of integers. The value's type is unknown here,
// but a server's process ID begins with a zero byte as a binary integer or bigint, and text has no such byte.
func appendParameterIDs(ids []uint32, value []byte) []uint32 {
	const smallintSize, intSize, arrayHeaderSize = 2, 4, 20
	switch {
	case len(value) == smallintSize: // Two bytes can be read in both ways.
		return appendDecimalIDs(appendID(ids, bigEndian(value)), string(value))
	case len(value) == 0 || value[0] != 0:
		return appendDecimalIDs(ids, string(value))
	case len(value) < arrayHeaderSize:
		return appendID(ids, bigEndian(value))
	}
	for rest := value[arrayHeaderSize:]; len(rest) >= intSize; {
		size := min(max(int(int32(binary.BigEndian.Uint32(rest))), 0), len(rest)-intSize) // A NULL has a negative size.
		ids = appendID(ids, bigEndian(rest[intSize:intSize+size]))
		rest = rest[intSize+size:]
	}
	return ids
}

func bigEndian(p []byte) (n uint64) {
	for _, b := range p {
		n = n<<8 | uint64(b)
	}
	return n
}

// appendDecimalIDs appends the IDs in the text of an integer or of an array.
func appendDecimalIDs(ids []uint32, text string) []uint32 {
	for digits := range strings.FieldsFuncSeq(text, func(c rune) bool { return c < '0' || c > '9' }) {
		n, _ := strconv.ParseUint(digits, 10, 64)
		ids = appendID(ids, n)
	}
	return ids
}

// appendID appends n unless it is outside the range of a server's process IDs.
func appendID(ids []uint32, n uint64) []uint32 {
	if n == 0 || n >= cancelkey.MinProcessID {
		return ids
	}
	return append(ids, uint32(n))
}
