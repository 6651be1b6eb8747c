package twins

import (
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
	readings map[place]reading
	clients  map[int]*client
	changes  []change
	doubts   []doubt
}

// change is a step that may have changed the catalog or its client's settings, or undone that.
type change struct {
	step   int
	effect Effect
}

// replay returns the first difference, nil if there is none, and the doubts up to it.
func (r *Rig) replay(rec *record, readings map[place]reading) (_ *Difference, _ []doubt, err error) {
	defer try.Catch(&err)
	try.To(r.direct.renew(rec.Setup))
	run := &replay{Rig: r, record: rec, readings: readings, clients: map[int]*client{}}
	differs, err := run.steps()
	for i := range run.clients {
		try.To(run.leave(i))
	}
	if differs == nil && err == nil {
		differs = differ(place{step: len(rec.Steps)}, rec.tables, try.Get(r.direct.contents()))
	}
	return differs, run.doubts, err
}

func (r *replay) steps() (_ *Difference, err error) {
	defer try.Catch(&err)
	for i, step := range r.Steps {
		if r.broken != nil && i == len(r.Steps)-1 {
			return &Difference{at: place{step: i}, through: []string{r.broken.Error()}, broken: true}, nil
		}
		try.To(r.prepareFor(i))
		c := r.clients[step.Client]
		if step.Client == outside {
			c = r.direct.outside
		} else if c == nil {
			c = try.Get(r.direct.connect(r.Logins[step.Client], r.Fresh, r.direct.outside.patience))
			r.clients[step.Client] = c
		}
		c.touched = c.pending
		answers := try.Get(r.step(i, c))
		if c.touched&(sets|alters) != 0 {
			r.changes = append(r.changes, change{i, c.touched})
		}
		if r.seen[i] != nil {
			for m, lines := range try.Get(transcript(r.direct, c, answers)) {
				if d := differ(place{i, m}, r.seen[i][m], lines); d != nil {
					return d, nil
				}
			}
		}
		if step.Leave != stays {
			try.To(r.leave(step.Client))
		}
	}
	return nil, nil
}

// step sends the messages of a step in as few writes as the readings allow, and a Describe behind each Parse.
func (r *replay) step(i int, c *client) (answers []answer, err error) {
	defer try.Catch(&err)
	messages := r.Steps[i].Messages
	for len(answers) < len(messages) {
		at := place{i, len(answers)}
		if _, other := r.readings[at]; other {
			r.suspect(at, c)
			a := try.Get(r.read(at, c))
			c.note(i, messages[at.message], a)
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
		}
		for got := try.Get(c.exchange(write...)); len(got) > 0; got = got[1:] {
			m := messages[len(answers)]
			if got[0].lines != nil {
				r.suspect(place{i, len(answers)}, c)
			}
			c.note(i, m, got[0])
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
	if !r.Fresh {
		return r.direct.keep(c, r.Logins[who])
	}
	defer c.conn.Close()
	if err := c.write(nil, &pgproto3.Terminate{}); err != nil {
		return err
	}
	return c.awaitClose()
}
