package twins

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// record is what the clients of a script saw through Fencepost.
type record struct {
	Script                // with the steps that were run
	seen     [][][]string // for each step the lines of each message's answer, then the reported settings; nil if the client did not listen
	tables   []string
	settings map[place][]string // the values of readBy at some of the messages, as direct runs find them
	broken   error              // why the last step has no end; nil if it has
}

// recorder runs a script through Fencepost.
type recorder struct {
	*Rig
	record
	clients map[int]*client // those that are logged in
	left    map[int]bool
}

func (r *Rig) record(ctx context.Context, s Script) (_ *record, err error) {
	defer try.Catch(&err)
	try.To(r.level(ctx, s.Pool))
	try.To(r.through.renew(s.Setup))
	if s.Code || r.standby { // a read of a table that the catalog lacks would stay on the primary
		try.To(r.crowd(s.Pool, 1, "ALTER SCHEMA own OWNER TO "+user)) // it changes nothing
		try.To(r.settle(ctx, s.Pool, 0, 0))
	}
	run := &recorder{Rig: r, record: record{Script: s, settings: map[place][]string{}}, clients: map[int]*client{}, left: map[int]bool{}}
	run.Steps = nil
	for _, step := range s.Steps {
		if run.broken == nil && run.admits(step) {
			run.Steps, run.seen = append(run.Steps, step), append(run.seen, nil)
			run.broken = run.step(ctx, step)
		}
	}
	for _, c := range run.clients {
		c.conn.Close()
	}
	if run.broken == nil {
		run.broken = r.settle(ctx, s.Pool, 0, 0)
	}
	if r.spoiled = run.broken != nil; !r.spoiled {
		run.tables = try.Get(r.through.contents())
	}
	return &run.record, ctx.Err()
}

// holders counts the clients in transactions, all but one, and says whether one of them has run DDL there.
func holders(clients map[int]*client, but int) (n int, altering bool) {
	for i, c := range clients {
		if i != but && c.holds() {
			n++
			altering = altering || c.pending&alters != 0
		}
	}
	return n, altering
}

// admits reports whether a step can end while the other clients do nothing: it needs a server connection, and DDL and the
// transactions of others wait for each other.
func (r *recorder) admits(step Step) bool {
	c := r.clients[step.Client]
	if r.left[step.Client] || c != nil && len(step.Messages) == 0 {
		return c != nil
	}
	effect := Effect(0)
	for _, m := range step.Messages {
		if effect |= m.Effect; c != nil {
			effect |= c.effect(m)
		}
	}
	others, altering := holders(r.clients, step.Client)
	return others < r.Pool && !altering && (others == 0 || effect&alters == 0)
}

func (r *recorder) step(ctx context.Context, step Step) (err error) {
	defer try.Catch(&err)
	c := r.clients[step.Client]
	if step.Client == outside {
		c = r.through.outside
	} else if c == nil {
		c = try.Get(login(r.fencepost.Addr, poolName(r.Pool), startups[r.Logins[step.Client]], r.Patience))
		r.clients[step.Client] = c
	}
	if n := len(r.Steps); r.standby && c.holds() && r.Steps[n-2].Client != step.Client {
		try.To(r.catchUp(ctx))
	}
	c.touched = c.pending
	try.To(r.send(ctx, c, step))
	var answers []answer
	if listens(step) {
		if answers, err = c.read(step.Messages); err != nil {
			return fmt.Errorf("%s: behind %q: %w", step.Messages[len(answers)-1], answers[len(answers)-1].lines, err)
		}
	}
	for i, a := range answers {
		c.note(len(r.Steps)-1, step.Messages[i], a)
	}
	if step.Leave == awaitsTheClose {
		try.To(c.awaitClose())
		c.conn.Close()
	}
	if step.Leave != stays {
		delete(r.clients, step.Client)
		r.left[step.Client] = true
	}
	// Which connection the next client gets must not depend on how long this one is looked after. If there is no other, that
	// client may as well come meanwhile.
	if step.Leave != stays || r.Pool > 1 && step.Client != outside && !c.holds() && c.touched&^stores != 0 {
		try.To(r.rest(ctx))
	}
	if listens(step) {
		r.seen[len(r.seen)-1] = try.Get(transcript(r.through, c, answers))
	}
	return nil
}

func (r *recorder) rest(ctx context.Context) error {
	held, _ := holders(r.clients, outside)
	return r.settle(ctx, r.Pool, len(r.clients), held)
}

// listens reports whether the client reads the answers to a step. Of last words a server sends those up to ReadyForQuery.
func listens(step Step) bool {
	n := len(step.Messages)
	return step.Leave == stays || step.Leave == awaitsTheClose && n > 0 && step.Messages[n-1].endsBatch()
}

// send writes a step, if it says so while other clients have all free connections.
func (r *recorder) send(ctx context.Context, c *client, step Step) (err error) {
	defer try.Catch(&err)
	if held, _ := holders(r.clients, outside); step.Crowded && !c.holds() && held < r.Pool {
		try.To(r.crowd(r.Pool, r.Pool-held, "BEGIN"))
		defer func() {
			_, late := r.pool(ctx, r.Pool) // by its answer the event loop has come by the step
			err = errors.Join(err, late, r.crowd(r.Pool, r.Pool-held, "COMMIT"))
		}()
	}
	switch step.Leave {
	case stays:
		return c.write(step.Messages, flushed(step.Messages)...)
	case awaitsTheClose:
		return c.write(step.Messages, &pgproto3.Terminate{})
	case terminates:
		err = c.write(step.Messages, &pgproto3.Terminate{})
	case resets:
		c.conn.Reset()
	}
	c.conn.Close()
	return err
}

// transcript is what is compared of a step. The server reports settings before ReadyForQuery, older ones earlier.
func transcript(d *database, c *client, answers []answer) (_ [][]string, err error) {
	defer try.Catch(&err)
	var all [][]string
	for _, a := range answers {
		all = append(all, try.Get(d.named(a.lines)))
	}
	if c.midBatch {
		return append(all, nil), nil
	}
	return append(all, c.reported()), nil
}
