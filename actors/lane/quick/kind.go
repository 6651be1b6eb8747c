package quick

// Kind stands for the transactions that are expected to take equally long.
type Kind struct {
	// Application is a hash of application_name.
	Application uint64
	// Statement is a hash of the shape of the first statement other than BEGIN or SET. It is 0 if the client has not sent that yet.
	Statement uint64
	// OnlyPrepares is set for a request that runs nothing. That a statement is prepared quickly must not prove that it runs quickly.
	OnlyPrepares bool
	// IsPing is set for a whole transaction that is empty or SELECT 1. No lock can block that, so it needs no proof. Statement is 0 then.
	IsPing bool
}

// NoStatement is the Statement of a transaction that will never have one, such as a SET in autocommit mode.
const NoStatement = 1

// keptKinds is how many of the latest proven kinds are remembered at least. There are never more than twice as many.
const keptKinds = 1024

// proofs are the kinds that have finished quickly. The value says whether the last transaction of the kind was quick too.
type proofs struct{ recent, older map[Kind]bool }

func (p *proofs) has(kind Kind) bool {
	_, isRecent := p.recent[kind]
	_, isOlder := p.older[kind]
	return isRecent || isOlder
}

func (p *proofs) noteQuick(kind Kind) { p.put(kind, true) }

// noteSlow withdraws the proof at the second slow transaction in a row. One must not do it, because fast statements have outliers.
func (p *proofs) noteSlow(kind Kind) {
	if p.recent[kind] || p.older[kind] {
		p.put(kind, false)
		return
	}
	delete(p.recent, kind)
	delete(p.older, kind)
}

func (p *proofs) put(kind Kind, lastWasQuick bool) {
	if p.recent == nil || len(p.recent) == keptKinds {
		p.older = p.recent
		p.recent = map[Kind]bool{}
	}
	delete(p.older, kind)
	p.recent[kind] = lastWasQuick
}
