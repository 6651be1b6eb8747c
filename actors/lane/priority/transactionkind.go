package priority

// TransactionKind identifies a group of transactions that are expected to take equally long.
type TransactionKind struct {
	// ApplicationHash is a hash of application_name.
	ApplicationHash uint64
	// StatementHash is a hash of the shape of the first statement other than transaction control or SET. It is 0 if the client has not sent
	// that yet.
	StatementHash uint64
	// OnlyPrepares is set for a request that runs nothing. That a statement is prepared quickly must not prove that it runs quickly.
	OnlyPrepares bool
	// IsPing is set for a whole transaction that is empty or SELECT 1. No lock can block a ping, so it counts as quick without a trial.
	// StatementHash is 0 then.
	IsPing bool
}

// NoStatement is the StatementHash of a transaction that will never have a statement to hash, such as a SET in autocommit mode.
const NoStatement = 1

// minRememberedKinds is the least number of recent kinds that a quickKindSet remembers. It never holds more than twice as many.
const minRememberedKinds = 1024

// quickKindSet holds the kinds of transactions that have finished quickly. A map's value says whether the latest transaction of the kind
// was quick too.
type quickKindSet struct{ recent, older map[TransactionKind]bool }

func (p *quickKindSet) has(kind TransactionKind) bool {
	_, isRecent := p.recent[kind]
	_, isOlder := p.older[kind]
	return isRecent || isOlder
}

func (p *quickKindSet) noteQuick(kind TransactionKind) { p.put(kind, true) }

// noteSlow removes a kind from the set at its second slow transaction in a row. A single one is not enough, because fast statements have
// outliers.
func (p *quickKindSet) noteSlow(kind TransactionKind) {
	if p.recent[kind] || p.older[kind] {
		p.put(kind, false)
		return
	}
	delete(p.recent, kind)
	delete(p.older, kind)
}

func (p *quickKindSet) put(kind TransactionKind, lastWasQuick bool) {
	if p.recent == nil || len(p.recent) == minRememberedKinds {
		p.older = p.recent
		p.recent = map[TransactionKind]bool{}
	}
	delete(p.older, kind)
	p.recent[kind] = lastWasQuick
}
