package frontend

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/actors/lane/pool"
	"fencepost/internal/ownsql"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// change is what makes a server connection a client's.
type change struct {
	have, initial, want backend.Params
	from, to            state.Settings
	removes             backend.Leftovers
	listens             string // statements, with zero bytes between them: see listening.lend
}

// statements carry it out, behind the reset that Unlisted asks for.
func (c change) statements(names backend.Names) (sql []string) {
	if c.removes&backend.Unlisted != 0 {
		c.have, c.from = c.have.Reset(c.initial), none
	}
	sql = names.SetStatements(c.have, c.want)
	if set := state.Change(c.from, c.to); set != "" {
		sql = append(sql, set)
	}
	if c.removes&backend.Numbers != 0 {
		sql = append(sql, state.DiscardNumbers)
	}
	if c.removes&backend.Plans != 0 {
		sql = append(sql, "DISCARD PLANS")
	}
	return sql
}

// prelude is nil if there is nothing to do.
func (p *place) prelude(c change) *backend.Prelude {
	if known, ok := p.preludes[c]; ok {
		return known
	}
	sql := c.statements(p.deps.Names)
	if c.removes&backend.Unlisted != 0 {
		sql = slices.Concat(strings.Split(state.ResetSettings, ";"), sql)
	}
	if c.listens != "" {
		sql = append(sql, strings.Split(c.listens, "\x00")...)
	}
	var made *backend.Prelude
	if len(sql) > 0 {
		made = backend.NewPrelude(sql, c.to, c.removes)
	}
	return remember(&p.preludes, c, made)
}

// carry gives the backend the client's settings where they differ, removes what others have left, and goes on. That travels in front of
// the client's request, or where that cannot be undone, takes a round trip of its own.
func (f *Frontend) carry() {
	b, o := f.backend, &f.own
	if f.startup == nil {
		o.meet(&f.client, b)
	}
	c := change{b.Params, b.Initial, o.Params, b.Settings, o.Settings, b.Foreign, f.listening.lend(o, b)}
	if c.removes&backend.Numbers != 0 && !o.discards(&f.client, b, f.conn.Stashed(), f.begun != backend.NoBegin) {
		c.removes &^= backend.Numbers
	}
	var p *backend.Prelude
	if c.have != c.want || c.from != c.to || c.removes != 0 || c.listens != "" {
		p = f.prelude(c)
	}
	if p == nil {
		f.activate()
		return
	}
	f.stats.Carried++
	o.preferring = preferringHoldings
	if request := o.precedable(f.conn.Stashed()); request != nil && f.mode != Session && f.startup == nil && f.failover == nil {
		b.Precede(p, request, o.Told)
		f.activate()
		return
	}
	var out []byte
	if c.removes&backend.Unlisted != 0 { // by itself, so that it lasts if the rest fails
		out = wire.AppendQuery(out, state.ResetSettings)
	}
	if sql := c.statements(f.deps.Names); len(sql) > 0 {
		out = wire.AppendQuery(out, ownsql.ReadCommitted+";"+strings.Join(sql, ";"))
	}
	if c.listens != "" { // by itself, so that it is read in the client's encoding
		out = wire.AppendQuery(out, strings.ReplaceAll(c.listens, "\x00", ";"))
	}
	if f.begun == backend.NoBegin {
		f.txBegan = f.now()
	}
	f.ask(&question{errand: before, messages: out, limit: maxAnswers, then: func(f *Frontend, answers []byte) { f.carried(c, firstError(answers)) }})
}

// precedable is the request that p begins with, if something of ours can travel in front of it; else nil.
func (o *own) precedable(p []byte) []byte {
	if request := firstRequest(p); len(request) <= backend.MaxPreceded && !o.careful && o.way == nil {
		return request
	}
	return nil
}

// carried goes on with the client's message. If a value was refused that is not sent: PostgreSQL, too, ends a session whose
// startup parameters it cannot take.
func (f *Frontend) carried(c change, e *pgerr.Error) {
	b, o := f.backend, &f.own
	// An error is this client's only if the connection had no settings of another: those may be a time limit that hit our request,
	// or values that the role cannot take back one by one.
	switch reset := c.removes&backend.Unlisted != 0; {
	case e == nil:
		if b.Settings, b.Foreign = c.to, b.Foreign&^c.removes; reset && o.Params != b.Params { // the server's own values have changed
			f.carry()
			return
		}
		if told := f.deps.Names.Tell(backend.Told{Params: o.Params, Reports: b.Reports}, b.Told); len(told) > 0 && f.startup == nil {
			f.conn.Write(told) // as the server spells them
		}
		o.Params = b.Params
		f.activate()
	case b.Diverted:
		b.Soiled = true
		f.fallBack(reads.Refused, pool.Dirty)
	case b.Login().Triggered.Fragile && c.from != b.Began.Settings:
		f.waitAgain()
	case c.from != none && !reset && !b.Login().Triggered.Fragile:
		b.Foreign |= backend.Unlisted
		f.carry()
	case (c.from != none || reset) && e.Code == pgerr.QueryCanceled:
		f.waitAgain()
	default:
		f.fail(e)
	}
}

// skipped goes on with a client whose request the server has skipped, because the prelude failed. The careful way finds out whose fault that is.
func (f *Frontend) skipped(c pool.Condition) {
	b := f.backend
	cancelled := b.Journal.Cancelled
	if b.Diverted {
		f.stats.Reads.Stays(reads.Refused)
	}
	f.conn.Stash(f.conn.Stashed()[b.Unsent:])
	f.rewind(b.Skipped())
	f.begun = backend.Preceded(b)
	f.giveBack(c)
	if f.own.way, f.own.careful, f.terminated = nil, true, false; cancelled {
		f.refuse(pgerr.Canceled())
	} else {
		f.checkOut(f.checkout.Deadline)
	}
}
