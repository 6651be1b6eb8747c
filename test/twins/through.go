package twins

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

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

	hasStandby      bool // Fencepost had reads = "fresh"
	defersBegin     bool // Fencepost had defer_begin
	preparesUnnamed bool // Fencepost had prepare_unnamed
	resetsAlways    bool // Fencepost had server_reset_query_always
	isCongested     bool // Fencepost had quick_pool_size

	congestion Congestion
}

// hasSeveralConnections reports whether the pool can have more than one connection to the primary.
func (r *record) hasSeveralConnections() bool { return r.Pool > 1 || r.isCongested }

// recorder runs a script through Fencepost.
type recorder struct {
	*Rig
	record
	clients map[int]*client // those that are logged in
	left    map[int]bool
}

func (r *Rig) record(ctx context.Context, s Script) (_ *record, err error) {
	defer try.Catch(&err)
	try.To(r.level(ctx, s))
	try.To(r.setUpThrough(ctx, s))
	run := &recorder{Rig: r, record: record{Script: s, settings: map[place][]string{}}, clients: map[int]*client{}, left: map[int]bool{}}
	run.Steps = nil
	run.hasStandby = r.standby
	run.defersBegin = r.inForce["defer_begin"] == "true"
	run.preparesUnnamed = r.inForce["prepare_unnamed"] == "true"
	run.resetsAlways = r.inForce["server_reset_query_always"] == "true"
	run.isCongested = r.inForce["quick_pool_size"] != "0"
	r.cutAnswers(s.Seed + 1)
	if run.isCongested {
		run.broken = run.playInJam(ctx, s.Steps)
	} else {
		run.broken = run.play(ctx, s.Steps, run.stepInFreePool)
	}
	r.cutAnswers(0)
	try.To(r.resumeReplay())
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

// play records the steps that it admits, up to the first that has no end.
func (r *recorder) play(ctx context.Context, steps []Step, run func(context.Context, Step) error) error {
	for _, step := range steps {
		if !r.admits(step) {
			continue
		}
		r.Steps = append(r.Steps, step)
		r.seen = append(r.seen, nil)
		if err := run(ctx, step); err != nil {
			return err
		}
	}
	return nil
}

// holders counts the clients that are pinned or in transactions, all but one, and says whether one of them has uncommitted DDL.
func holders(clients map[int]*client, but int) (n int, altering bool) {
	for i, c := range clients {
		if i != but && c.mayKeepConnection() {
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
	getsConnection := others < r.Pool || step.Client == outside
	waitsForLocks := altering || others > 0 && effect&alters != 0
	// After an error in a batch the server skips every Query, and these steps would wait for the answer to one.
	waitsForSync := c != nil && c.skipping && (step.Contested || step.Leave == interrupts)
	return getsConnection && !waitsForLocks && !waitsForSync && !breaksCopy(c, step)
}

func (r *recorder) step(ctx context.Context, step Step) (err error) {
	defer try.Catch(&err)
	c := r.clients[step.Client]
	if step.Client == outside {
		c = r.through.outside
	} else if c == nil {
		c = try.Get(login(r.fencepost.Addr, poolName(r.Pool), startups[r.Logins[step.Client]], r.Patience))
		c.pacer = r.pacer
		r.clients[step.Client] = c
	}
	try.To(r.steerReplay(ctx, step))
	if step.Surprising {
		try.To(r.awaitTrust(ctx))
	}
	c.touched = c.pending
	answers := try.Get(r.converse(ctx, c, step))
	if !step.Unreplayed {
		try.To(r.resumeReplay())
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
	isLookedAfter := step.Client != outside && !c.holds() && c.touched&^stores != 0
	if step.Leave != stays || isLookedAfter && r.hasSeveralConnections() {
		try.To(r.rest(ctx))
	}
	if step.Client != outside && c.touched&(stores|alters) != 0 {
		try.To(r.watchLocks(ctx))
	}
	if listens(step) {
		r.seen[len(r.seen)-1] = try.Get(transcript(r.through, c, answers))
	}
	return nil
}

// steerReplay keeps the commit of an Unreplayed step from the standby while the next step reads.
func (r *recorder) steerReplay(ctx context.Context, step Step) error {
	isOneRead := len(step.Messages) == 1 && step.Messages[0].SQL == readLogged.sql
	if !r.standby || isOneRead {
		return nil
	}
	err := r.resumeReplay()
	if err != nil || !step.Unreplayed {
		return err
	}
	return r.pauseReplay(ctx)
}

// converse sends a step, and returns the answers that its client reads.
func (r *recorder) converse(ctx context.Context, c *client, step Step) ([]answer, error) {
	// A client in a transaction keeps its server connection anyway, and its rivals might wait for ever.
	if step.Contested && len(step.Messages) == 2 && !c.holds() {
		return r.contest(ctx, c, step.Messages[0], step.Messages[1])
	}
	if err := r.send(ctx, c, step); err != nil {
		return nil, err
	}
	if step.Leave == interrupts {
		return nil, closeWhenAsleep(c)
	}
	if !listens(step) {
		return nil, nil
	}
	if step.Slow && !c.holds() {
		if err := r.watchLocksOfSlowReader(ctx); err != nil {
			return nil, err
		}
		c.deadline = time.Now().Add(c.patience)
	}
	answers, err := c.read(step.Messages)
	if err == nil {
		return answers, nil
	}
	last := len(answers) - 1
	if isClosed(err) && answers[last].lines == nil && terminatesMidBatch(step) {
		return answers[:last], nil
	}
	return nil, fmt.Errorf("%s: after %q: %w", step.Messages[last], abridged(strings.Join(answers[last].lines, " | ")), err)
}

// closeWhenAsleep closes a client's socket when longSleep has sent its notice, or the Query has failed before that.
func closeWhenAsleep(c *client) error {
	defer c.conn.Close()
	_, err := c.conn.Collect(c.deadline, 1, func(reply pgproto3.BackendMessage) bool {
		notice, isNotice := reply.(*pgproto3.NoticeResponse)
		return isNotice && notice.Message == "asleep"
	})
	return err
}

// contest runs the two Queries of a contested step. If Fencepost does not keep the server connection for the client after
// the first, the rivals get it.
func (r *recorder) contest(ctx context.Context, c *client, first, second Message) (answers []answer, err error) {
	defer try.Catch(&err)
	rivals := r.crowds[r.Pool][:r.Pool]
	visit := []Message{{Kind: query, SQL: occupyingBegin + "; COMMIT"}}

	try.To(r.rest(ctx)) // Otherwise the previous client, if it is still being inspected, could begin a long hold.
	try.To(r.set(ctx, "lastval_wait", longLastvalWait))
	answers = try.Get(c.exchange(first))
	for _, rival := range rivals {
		try.To(rival.write(visit))
	}
	try.Get(r.pool(ctx, r.Pool)) // when the console has answered, the event loop has read what the rivals sent
	answers = append(answers, try.Get(c.exchange(second))...)
	try.To(r.set(ctx, "lastval_wait", shortLastvalWait))
	for _, rival := range rivals {
		try.Get(rival.read(visit))
	}
	return answers, nil
}

func (r *recorder) rest(ctx context.Context) error {
	held, _ := holders(r.clients, outside)
	return r.settle(ctx, r.Pool, len(r.clients), held)
}

// listens reports whether the client reads the answers to a step.
func listens(step Step) bool {
	return step.Leave == stays || step.Leave == awaitsTheClose && len(step.Messages) > 0
}

// terminatesMidBatch reports whether a client waits for the close after a Terminate that follows no Sync or Query. A server
// would not flush its answers to those messages. Fencepost may send them, and then they have to be the right ones.
func terminatesMidBatch(step Step) bool {
	n := len(step.Messages)
	return step.Leave == awaitsTheClose && n > 0 && !step.Messages[n-1].endsBatch()
}

// send writes a step, if it says so while other clients have all free connections.
func (r *recorder) send(ctx context.Context, c *client, step Step) (err error) {
	defer try.Catch(&err)
	if held, _ := holders(r.clients, outside); step.Crowded && !c.holds() && held < r.Pool {
		try.To(r.crowd(r.Pool, r.Pool-held, occupyingBegin))
		defer func() {
			_, late := r.pool(ctx, r.Pool) // by its answer the event loop has come by the step
			err = errors.Join(err, late, r.crowd(r.Pool, r.Pool-held, "COMMIT"))
		}()
	}
	switch step.Leave {
	case stays, interrupts:
		return c.write(step.Messages, flushed(step.Messages)...)
	case awaitsTheClose:
		return c.write(step.Messages, &pgproto3.Terminate{})
	case terminates:
		err = c.write(step.Messages, &pgproto3.Terminate{})
	case closes:
		err = c.write(step.Messages)
	case resets:
		err = c.write(step.Messages)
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
