package prepared

import (
	"bytes"
	"hash/maphash"
	"maps"
	"math"
	"slices"

	"fencepost/internal/conversation"
	"fencepost/internal/pgerr"
	"fencepost/internal/request"
	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// Bounds of one client.
const (
	MaxStatements  = 16384    // names at a time
	MaxClientBytes = 16 << 20 // their names and texts
	maxSpareText   = 2 << 10  // memory for unnamed texts that a client keeps while it has no unnamed statement
	maxShortText   = 16 << 10 // a longer text of the unnamed statement counts against the Budget
)

// Names are what one client has: its named statements, and its unnamed one.
type Names struct {
	store  *Store
	byName map[string]*owned
	// lastFound is the entry of byName that find has returned last, or nil.
	lastFound *owned
	bytes     int
	// holding is the present one, if the client has parsed in it.
	holding    *holding
	preferred  uint64 // see Preferred, for so many more holdings
	preferring int

	// The unnamed statement, as it is if what was sent is not undone. here: the server connection held now has it. pending
	// ops about it are unanswered, the last of them of batch. Each change has a number, change is the last one's.
	unnamedStatement
	here     bool
	pending  int
	batch    uint32
	change   uint32
	charged  int    // to the Budget, for a long text
	before   []byte // memory for the text before an only pending Parse
	carried  shape  // of the unnamed statement on the server connection, while checking
	checking bool   // a message waits to have it compared with what the client was told

	descriptions *describeHistory // nil for most clients

	// Runs are the facts of the statement that Need has found last.
	Runs sqltext.Facts

	clearing, clearingPortal bool // a Query, or a Bind, was sent that may drop all statements
	gone                     bool // the client is gone: nothing is undone any more

	// This fills the last cache line. Otherwise the next object, which may belong to another event loop, would share it.
	_ [16]byte
}

// NewNames are those of a client that has none. Statements are shared with all that use store.
func NewNames(store *Store) *Names { return &Names{store: store} }

// Len is the number of named statements.
func (n *Names) Len() int { return len(n.byName) }

// Drop forgets everything: the client is gone.
func (n *Names) Drop() {
	n.Cleared()
	n.NoteSimpleQuery()
	n.unnamedStatement, n.before, n.gone = unnamedStatement{}, nil, true
}

// Cleared notes that all named statements are gone: DEALLOCATE ALL, DISCARD ALL.
func (n *Names) Cleared() {
	if len(n.byName) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(n.byName)) {
		n.remove(name)
	}
}

// find returns the client's statement of that name, or nil. One Bind needs its statement several times, so the last one is remembered.
func (n *Names) find(name []byte) *owned {
	name = significant(name)
	if n.lastFound == nil || n.lastFound.name != string(name) {
		n.lastFound = n.byName[string(name)]
	}
	return n.lastFound
}

// add gives the client a statement under a name that is free.
func (n *Names) add(o *owned) {
	if n.gone {
		return
	}
	if n.byName == nil {
		n.byName = map[string]*owned{}
	}
	n.store.Budget.Add(o.st.cost(len(o.name)))
	o.st.owners++
	o.st.refs++
	n.byName[o.name] = o
	n.lastFound = nil
	n.bytes += len(o.name) + o.st.size()
}

func (n *Names) remove(name string) {
	o := n.byName[name]
	if o == nil {
		return
	}
	delete(n.byName, name)
	n.lastFound = nil
	n.bytes -= len(name) + o.st.size()
	o.st.owners--
	n.store.Budget.Add(-o.st.cost(len(name)))
	n.store.dropOversizedText(o.st)
	n.store.release(o.st)
}

// MayClear notes a Query that may drop all statements.
func (n *Names) MayClear() { n.clearing = true }

// MayClearLater is MayClear for a Bind: its portal may be executed until the transaction is over.
func (n *Names) MayClearLater() { n.clearingPortal = true }

// Unsure reports whether it is not known what the client's names mean: something sent to c before has not been answered that
// may change it.
func (n *Names) Unsure(c *Cache) bool {
	n.clearing = n.clearing && c.Conversation.HasPending(wire.MsgQuery)
	n.clearingPortal = n.clearingPortal && !c.Conversation.Idle()
	clearingPortalMayRun := n.clearingPortal && c.Conversation.HasPending(wire.MsgExecute)
	return n.clearing || clearingPortalMayRun || c.Unsure()
}

// Parse appends what a client's Parse of a named statement becomes: a Parse under a name of ours.
func (n *Names) Parse(out []byte, c *Cache, p request.Parse, env string, limit int) []byte {
	if n.Has(p.Name) {
		return appendParse(beginDuplicate(out, c, p.Name), taken, p.Text)
	}
	if !n.hasRoomFor(p.Name, len(p.Text)) {
		return refuse(out, c, pgerr.TooManyStatements())
	}
	st := n.store.intern(env, p.Text)
	defer n.store.release(st)
	if !n.store.Budget.Fits(st.cost(len(p.Name))) {
		return refuse(out, c, pgerr.TooManyStatements())
	}
	o := &owned{name: string(p.Name), st: st, shape: new(shape), holding: n.present(c), pathID: c.path.id()}
	out, e := c.parse(out, o, c.byStatement[st], limit, op{names: n, now: o})
	o.serial, e.shape = e.parseClock, o.shape
	n.add(o)
	return c.describe(out, e.name, e.shape)
}

// hasRoomFor reports whether one more statement stays within the bounds of one client.
func (n *Names) hasRoomFor(name []byte, textLen int) bool {
	return len(n.byName) < MaxStatements && n.bytes+len(name)+textLen <= MaxClientBytes
}

// beginDuplicate is for a Parse of a name that the client has already. It appends messages after which the name taken exists, and the
// client's text must follow under that name. The server then reports what is wrong with the text or, if nothing is, that the name is taken.
func beginDuplicate(out []byte, c *Cache, name []byte) []byte {
	c.sent(addedClose, op{})
	c.sent(addedParse, op{})
	c.sent(refused, op{refusal: pgerr.DuplicateStatement(string(name)), code: pgerr.DuplicatePreparedStatement})
	return appendParse(appendClose(out, taken), taken, emptyText)
}

func refuse(out []byte, c *Cache, e *pgerr.Error) []byte {
	c.sent(refused, op{refusal: e})
	return appendFailing(out)
}

// Need appends what must be sent to c before a message that names a statement, and the name for the server in it.
func (n *Names) Need(out []byte, c *Cache, name []byte, limit int) (_ []byte, server string, v Verdict) {
	o := n.find(name)
	if o == nil && bytes.HasPrefix(name, []byte(Prefix)) { // other clients need it
		c.sent(refused, op{refusal: pgerr.NoStatement(string(name)), code: pgerr.InvalidStatementName})
		return out, nothing, Changed
	}
	if o == nil {
		c.sent(addedClose, op{})
		return appendClose(out, name), "", Unowned
	}
	out, e, v := c.need(out, o, limit)
	if v != Ready {
		return out, nothing, v
	}
	n.Runs = o.st.facts
	return out, e.name, v
}

// Refuse appends what fails in place of a client's message, which must be left out, with e for the client.
func (n *Names) Refuse(out []byte, c *Cache, e *pgerr.Error) []byte { return refuse(out, c, e) }

// Has reports whether the client has a statement of that name.
func (n *Names) Has(name []byte) bool { return n.find(name) != nil }

// Text is the SQL of a statement, with a zero byte and more behind it; nil if it is not known. No name is the unnamed one's.
func (n *Names) Text(name []byte) []byte {
	if len(name) == 0 {
		return n.text
	}
	if o := n.find(name); o != nil {
		return []byte(o.st.text)
	}
	return nil
}

// HasText reports whether the client has a statement of that name whose text is kept.
func (n *Names) HasText(name []byte) bool {
	if len(name) == 0 {
		return n.hasText
	}
	return n.Has(name)
}

// Facts are those of a statement of the client's, as they were read at its Parse.
func (n *Names) Facts(name []byte) sqltext.Facts {
	if len(name) == 0 {
		return n.facts
	}
	if o := n.find(name); o != nil {
		return o.st.facts
	}
	return sqltext.UnanalyzedFacts()
}

// AppendText appends what Known returns, without an allocation of its own.
func (n *Names) AppendText(dst, name []byte) []byte {
	return n.AppendTextPrefix(dst, name, math.MaxInt)
}

// AppendTextPrefix is AppendText for at most limit bytes.
func (n *Names) AppendTextPrefix(dst, name []byte, limit int) []byte {
	if len(name) == 0 {
		text := n.Known(nil)
		return append(dst, text[:min(len(text), limit)]...)
	}
	if o := n.find(name); o != nil {
		return append(dst, o.st.text[:min(len(o.st.text), limit)]...)
	}
	return dst
}

// TextHash returns a hash of a named statement's text, which is computed only once. It reports false if the client has no such statement.
func (n *Names) TextHash(name []byte) (hash uint64, found bool) {
	o := n.find(name)
	if o == nil || o.st.arrivingBytes > 0 {
		return 0, false
	}
	if o.st.textHash == 0 {
		o.st.textHash = maphash.String(n.store.Seed, o.st.text)
	}
	return o.st.textHash, true
}

// Close appends what a client's Close of a statement becomes: other clients may have the same, so the server's stays.
func (n *Names) Close(out []byte, c *Cache, name []byte) []byte {
	return n.close(out, c, name, clientsClose)
}

// Deallocate appends what a client's Query becomes that has nothing but DEALLOCATE of a statement of its own: a Close, and a
// Sync, which is for the caller to note.
func (n *Names) Deallocate(out []byte, c *Cache, name []byte) []byte {
	c.sent(addedParse, op{}) // it takes a block's snapshot, as DEALLOCATE does
	out = n.close(appendParse(out, "", "SELECT"+emptyText), c, name, deallocation)
	n.NoteSimpleQuery()
	c.sent(addedClose, op{}) // a Query drops the unnamed portal
	out = append(appendMessage(out, wire.MsgClose, 2), wire.ObjectPortal, 0)
	return wire.AppendSync(out)
}

// Deallocating appends what must be sent before a Bind of DEALLOCATE name, for a statement of the client's: a stand-in of that name, which
// the server then drops. In a failed block the server refuses the stand-in as it would the Bind.
func (n *Names) Deallocating(out []byte, c *Cache, name string) []byte {
	c.sent(addedClose, op{})
	n.close(nil, c, []byte(name), addedParse)
	return appendParse(appendClose(out, name), name, "SELECT"+emptyText)
}

func (n *Names) close(out []byte, c *Cache, name []byte, message conversation.PendingMessage) []byte {
	o := op{}
	if was := n.find(name); was != nil {
		o = op{names: n, was: was}
		was.st.refs++ // the op's
		was.st.closing++
		n.remove(was.name)
	}
	c.sent(message, o)
	if o.was != nil && o.was.mayBeExposed {
		return appendClose(out, o.was.name)
	}
	return appendClose(out, nothing)
}
