package twins

import (
	"slices"

	"github.com/jackc/pgx/v5/pgproto3"

	"fencepost/soak/rig/try"
)

// place is a message of a script. Behind a step's last message are its reported settings, behind the last step the tables.
type place struct{ step, message int }

func (p place) before(q place) bool {
	return p.step < q.step || p.step == q.step && p.message < q.message
}

// replay runs the steps of a record on direct connections, up to the first answer that is not the record's.
type replay struct {
	*Rig
	*record
	explanation
	findings
	clients map[int]*client
	changes []change

	// history has all texts that sessions have begun to run so far, in their order.
	history []ranText
	// circumstances has, for each message of the present step, what its session had done before it.
	circumstances []circumstances
	// serverProcesses has what pg_backend_pid() has returned through Fencepost in the open transaction of each client.
	serverProcesses map[int]string
	// witnesses has, for the step of each reuse, the session that has parsed its SELECT.
	witnesses map[int]*client
}

// An explanation is what a direct run does otherwise than its script says, in order to give the answers of the record.
type explanation struct {
	readings map[place]reading
	// reversed are the events that happen although the record does not suggest it, or do not happen although it does.
	reversed map[event]bool
	reuses   []reuse
}

// findings are the result of a direct run.
type findings struct {
	differs  *Difference // the first one; nil if there is none
	doubts   []doubt     // up to the difference
	events   []event     // those that the documentation allows up to the difference, whether they happened or not
	accepted Tally

	possibleReuses []reuse // for the step that differs
}

// change is a step that may have changed the catalog or its client's settings, or undone that.
type change struct {
	step   int
	effect Effect
}

// replay runs a record directly, as an explanation says.
func (r *Rig) replay(rec *record, how explanation) (_ findings, err error) {
	defer try.Catch(&err)
	try.To(r.direct.renew(rec.Setup))
	run := &replay{Rig: r, record: rec, explanation: how, clients: map[int]*client{}, serverProcesses: map[int]string{}}
	run.accepted = Tally{}
	run.witnesses = map[int]*client{}
	run.differs, err = run.steps()
	for _, witness := range run.witnesses {
		witness.conn.Terminate()
	}
	for i := range run.clients {
		try.To(run.leave(i))
	}
	if run.differs == nil && err == nil {
		run.differs = differ(place{step: len(rec.Steps)}, rec.tables, try.Get(r.direct.contents()))
	}
	return run.findings, err
}

func (r *replay) steps() (*Difference, error) {
	for i := range r.Steps {
		d, err := r.compareStep(i)
		if d != nil || err != nil {
			return d, err
		}
	}
	return nil, nil
}

// compareStep runs a step, and returns its first answer that is neither the record's nor an accepted difference.
func (r *replay) compareStep(i int) (_ *Difference, err error) {
	defer try.Catch(&err)
	step := r.Steps[i]
	if r.broken != nil && i == len(r.Steps)-1 {
		return &Difference{at: place{step: i}, through: []string{r.broken.Error()}, broken: true}, nil
	}
	try.To(r.prepareFor(i))
	try.To(r.summonWitnesses(i))
	c := r.clients[step.Client]
	if step.Client == outside {
		c = r.direct.outside
	} else if c == nil {
		c = try.Get(r.direct.connect(r.Logins[step.Client], r.Fresh, r.direct.outside.patience))
		r.clients[step.Client] = c
	}
	if r.isCancelled(i) {
		return nil, r.leave(step.Client)
	}
	if r.numbersAreLost(i, c) {
		try.To(discardSequences(c))
	}
	c.touched = c.pending
	r.circumstances = nil
	// The server reports a setting before it says that the transaction is over, so the reports belong to that transaction.
	ofReportedSettings := circumstances{transaction: c.transaction}
	wasIdle := !c.holds()
	answers := try.Get(r.step(i, c))
	if witness := r.witnesses[i]; witness != nil {
		answers = try.Get(r.testify(i, witness))
	}
	r.circumstances = append(r.circumstances, ofReportedSettings)
	if c.touched&(sets|alters) != 0 {
		r.changes = append(r.changes, change{i, c.touched})
	}
	if r.seen[i] != nil {
		if d := r.compareAnswers(i, try.Get(transcript(r.direct, c, answers))); d != nil {
			if wasIdle && r.witnesses[i] == nil {
				try.To(r.suspectReuse(i, c))
			}
			return d, nil
		}
	}
	if step.Leave != stays {
		return nil, r.leave(step.Client)
	}
	return nil, nil
}

// compareAnswers compares the transcript of a step with the record.
func (r *replay) compareAnswers(i int, direct [][]string) *Difference {
	through := r.seen[i]
	if terminatesMidBatch(r.Steps[i]) {
		// The record may end early. Its last entry stands for the reported settings, which are not compared within a batch.
		through = through[:len(through)-1]
		if len(through) > 0 {
			r.accepted[answersAfterTerminate]++
		}
	}
	for m := range through {
		at := place{i, m}
		if d := differ(at, through[m], direct[m]); d != nil && !r.acceptsAnswer(d) {
			return d
		}
		if m < len(r.Steps[i].Messages) && slices.Contains(through[m], "ready I") {
			delete(r.serverProcesses, r.Steps[i].Client)
		}
	}
	return nil
}

// note enters a message and its answer into the session's ledger, and keeps what acceptsAnswer needs to know of it.
func (r *replay) note(at place, c *client, a answer) {
	step := r.Steps[at.step]
	m := step.Messages[at.message]
	sql := c.textOf(m)
	r.circumstances = append(r.circumstances, circumstances{sql: sql, transaction: c.transaction})
	if a.lines != nil && (m.Kind == query || m.Kind == execute) {
		r.history = append(r.history, ranText{place: at, sql: sql})
	}
	c.note(at.step, m, a)
}

// step sends the messages of a step in as few writes as the readings allow, and a Describe behind each Parse.
func (r *replay) step(i int, c *client) (answers []answer, err error) {
	defer try.Catch(&err)
	messages := r.Steps[i].Messages
	for len(answers) < len(messages) {
		at := place{i, len(answers)}
		if r.numbersAreLostWithinStep(at, c) {
			try.To(discardSequences(c))
		}
		if _, other := r.readings[at]; other {
			r.suspect(at, c)
			a := try.Get(r.read(at, c))
			r.note(at, c, a)
			answers = append(answers, a)
			continue
		}
		var write []Message
		for m := at.message; m < len(messages); m++ {
			if _, other := r.readings[place{i, m}]; other {
				break
			}
			if write = append(write, messages[m]); messages[m].Kind == parse {
				write = append(write, Message{Kind: describe, Name: messages[m].Name})
			}
			if r.readsNumbers() && messages[m].endsBatch() { // the numbers may be lost before the next request
				break
			}
		}
		for got := try.Get(c.exchange(write...)); len(got) > 0; got = got[1:] {
			m := messages[len(answers)]
			if got[0].lines != nil {
				r.suspect(place{i, len(answers)}, c)
			}
			r.note(place{i, len(answers)}, c, got[0])
			if answers = append(answers, got[0]); m.Kind == parse {
				if got[0].ok {
					c.statements[m.Name].first = got[1]
				}
				got = got[1:]
			}
		}
	}
	return answers, nil
}

// leave ends a session, and returns when what it had not committed is rolled back.
func (r *replay) leave(who int) error {
	c := r.clients[who]
	delete(r.clients, who)
	delete(r.serverProcesses, who)
	if err := c.abandonCopy(); err != nil {
		return err
	}
	if !r.Fresh {
		return r.direct.keep(c, r.Logins[who])
	}
	defer c.conn.Close()
	if err := c.write(nil, &pgproto3.Terminate{}); err != nil {
		return err
	}
	return c.awaitClose()
}
