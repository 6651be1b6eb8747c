package frontend

import (
	"slices"
	"strings"

	"fencepost/actors/backend"
	"fencepost/internal/catalog"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
	"fencepost/internal/wire"
)

// A session begins as a login to the server would begin now, and Fencepost's connections do not stand in the way of statements about
// databases (docs/decisions/0055-surroundings.md).

// announce notes a statement that is about to be sent. Connections that it would wait for are closed meanwhile.
func (c *client) announce(b *backend.Backend, facts sqltext.Facts) {
	if !facts.Is(sqltext.Vacates|sqltext.ChangesLogins) || facts.Session == nil || c.deps.Renew == nil {
		return
	}
	for _, s := range facts.Session.Subjects {
		if s.Vacates {
			c.deps.Renew(s)
		} else if len(b.Subjects) < sqltext.MaxNamed && !slices.Contains(b.Subjects, s) {
			b.Subjects = append(b.Subjects, s)
		}
	}
}

// altered renews connections when a transaction that has changed logins is over, before its client can hear of that and tell another.
func (c *client) altered(b *backend.Backend, seen backend.Seen) {
	if b.Altered = b.Altered || seen.Logins; !b.Altered || seen.Ready == 0 || b.Tracker.Status() != wire.TxIdle {
		return
	}
	for _, s := range b.Subjects {
		c.deps.Renew(s)
	}
	if b.Tracker.Idle() { // else some may be of statements that are yet to run
		b.Subjects, b.Altered = nil, false
	}
}

// shuns reports whether a backend must be closed instead of serving the client: logins begin in another way by now, or what login triggers
// have left would be lost. Neither holds of a new one.
func (o *own) shuns(c *client, b *backend.Backend) bool {
	if backend.Outmoded(b, c.route.watch(b)) {
		return true
	}
	if !b.Login().Triggered.Fragile {
		return false
	}
	foreign := b.Foreign
	if b.Client != c.id || o.last != b.ID {
		foreign |= b.Left
	}
	return foreign&backend.Unlisted != 0 || slices.ContainsFunc(b.Settings.List(), func(x state.Setting) bool {
		_, stays := o.Settings.Value(x.Name)
		return !stays && !b.Began.Sets(x.Name)
	})
}

// unverified reports whether a backend has to be asked if logins still begin as it did, where no look at the catalog says so.
func (c *client) unverified(b *backend.Backend) bool {
	return b.Login().Origin.Known() && c.loop.Now().Sub(b.Verified) >= c.route.Catalog.Interval()
}

// verified takes the answers to catalog.LoginQuery, and reports false if the backend is to be replaced.
func (c *client) verified(b *backend.Backend, answers []byte) bool {
	b.Verified = c.loop.Now()
	for m := range wire.Messages(answers) {
		if m.Type == wire.MsgDataRow {
			row, _ := wire.Columns(m.Body, catalog.LoginColumns)
			return catalog.ReadLogin(row).BeginsLike(b.Login().Origin)
		}
	}
	return true
}

// meet is for a client that is about to be served by b. One that has made no request yet was greeted from memory, and begins as b did if
// that is the later word.
func (o *own) meet(c *client, b *backend.Backend) {
	hello, pins := o.hello, b.Login().Triggered.Pins
	if o.hello = nil; pins {
		o.Pins |= state.Fixed
	}
	if hello == nil || hello.pool.Began == b.Began || !pins && !b.OpenedAt().After(hello.pool.At) {
		return
	}
	names := c.deps.Names
	told := names.Renewed(o.Told, b.Began, func(name string) bool {
		i := names.Index(name)
		_, wished := hello.wishedFor.Value(strings.ToLower(name))
		// Its request is written already, by these two.
		return name == "client_encoding" || name == "standard_conforming_strings" || (wished || i >= 0 && hello.tracked&(1<<i) != 0) && !b.Began.Sets(name)
	})
	if changed := names.Tell(o.Told, told); len(changed) > 0 {
		c.conn.Write(changed)
	}
	o.Told, o.Settings = told, over(b.Began, hello.wishedFor)
}

// over is what a session begins with that has wished for some settings.
func over(g backend.Beginning, wished state.Settings) state.Settings {
	return g.Settings.Beside(wished, g.Sets)
}
