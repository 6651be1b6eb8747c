package registry

import (
	"maps"
	"slices"
)

// Step takes an event and says what to do.
func (m *Machine) Step(ev Event) (effects []Effect) {
	switch ev := ev.(type) {
	case Listen:
		m.listen(ev)
	case Unlisten:
		for _, name := range ev.Channels {
			m.unlisten(ev.Client, name)
		}
	case Leave:
		m.leave(ev.Client)
	case Marked:
		return m.marked(ev.ID)
	default:
		var possible bool
		if effects, possible = m.server(ev); !possible {
			return []Effect{Bug{ev}}
		}
	}
	return m.next(effects)
}

// server takes what happens to the connection; possible is false if it cannot have happened.
func (m *Machine) server(ev Event) (effects []Effect, possible bool) {
	now := m.conn
	switch ev.(type) {
	case Connected:
		if now == wanted {
			m.conn = ready
			return nil, true
		}
	case Unreachable:
		if now == wanted {
			m.conn = none
			return m.refuse(slices.Clone(m.waiting)), true // which is everybody
		}
	case Answered:
		if now == busy && len(m.asked) == 0 {
			m.conn = ready
			m.endMoves(present, absent)
			return nil, true
		}
	case Failed:
		if now == busy {
			m.conn = ready
			return m.failed(), true
		}
	case Lost:
		if now == ready || now == busy {
			m.conn = none
			return m.lost(), true
		}
	}
	return nil, false
}

func (m *Machine) listen(ev Listen) {
	r := &request{client: ev.Client, id: ev.ID}
	for _, name := range ev.Channels {
		c := m.channels[name]
		if c == nil {
			c = &channel{name: name}
			if m.channels == nil {
				m.channels = map[string]*channel{}
			}
			m.channels[name] = c
		}
		c.wanted++
		r.channels = append(r.channels, c)
		m.change(c)
	}
	ev.Client.requests = append(ev.Client.requests, r)
	m.waiting = append(m.waiting, r)
}

func (m *Machine) unlisten(client *Client, name string) {
	c := client.channels[name]
	if c == nil {
		return
	}
	delete(client.channels, name)
	c.clients = without(c.clients, client)
	m.change(c)
}

func (m *Machine) leave(client *Client) {
	for _, name := range slices.Sorted(maps.Keys(client.channels)) {
		m.unlisten(client, name)
	}
	for len(client.requests) > 0 {
		m.withdraw(client.requests[0])
	}
}

// withdraw forgets a request: it was answered, or needs no answer any more.
func (m *Machine) withdraw(r *request) {
	for _, c := range r.channels {
		c.wanted--
		m.change(c)
	}
	r.client.requests = without(r.client.requests, r)
	m.waiting, m.asked = without(m.waiting, r), without(m.asked, r)
}

func without[T comparable](list []T, x T) []T {
	if i := slices.Index(list, x); i >= 0 {
		return slices.Delete(list, i, i+1)
	}
	return list
}

// change has a channel looked at before the server is asked again.
func (m *Machine) change(c *channel) {
	if !c.changed {
		c.changed = true
		m.changed = append(m.changed, c)
	}
}

// next asks for what is to be done now.
func (m *Machine) next(effects []Effect) []Effect {
	switch {
	case m.conn == wanted || m.conn == busy:
		return effects
	case m.conn == none && len(m.waiting) > 0:
		m.conn = wanted
		return append(effects, Connect{})
	}
	var ask Ask
	for _, c := range m.changed {
		c.changed = false
		switch {
		case c.used() && c.state == absent:
			c.state = joining
			ask.Listen = append(ask.Listen, c.name)
			m.moving = append(m.moving, c)
		case !c.used() && c.state == present:
			c.state = leaving
			ask.Unlisten = append(ask.Unlisten, c.name)
			m.moving = append(m.moving, c)
		case !c.used():
			delete(m.channels, c.name)
		}
	}
	m.changed = m.changed[:0]
	for _, r := range m.waiting {
		ask.Marks = append(ask.Marks, r.id)
	}
	m.asked, m.waiting = append(m.asked, m.waiting...), nil
	switch {
	case len(m.moving) > 0 || len(m.asked) > 0:
		m.conn = busy
		return append(effects, ask)
	case m.conn == ready && len(m.channels) == 0:
		m.conn = none
		return append(effects, Disconnect{})
	}
	return effects
}

// marked gives a client what it has asked for. One that has left meanwhile has no request any more.
func (m *Machine) marked(id uint64) []Effect {
	i := slices.IndexFunc(m.asked, func(r *request) bool { return r.id == id })
	if i < 0 {
		return nil
	}
	r := m.asked[i]
	if r.client.channels == nil {
		r.client.channels = map[string]*channel{}
	}
	for _, c := range r.channels {
		if r.client.channels[c.name] == nil {
			r.client.channels[c.name] = c
			c.clients = append(c.clients, r.client)
		}
	}
	m.withdraw(r)
	return []Effect{Confirm{r.client, id}}
}

// endMoves gives the channels that were joining, and those that were leaving, their new states.
func (m *Machine) endMoves(afterJoining, afterLeaving state) {
	for _, c := range m.moving {
		if c.state == joining {
			c.state = afterJoining
		} else {
			c.state = afterLeaving
		}
		m.change(c)
	}
	m.moving = m.moving[:0]
}

// failed refuses those that the server was asked for.
func (m *Machine) failed() []Effect {
	m.endMoves(absent, present)
	return m.refuse(slices.Clone(m.asked))
}

func (m *Machine) refuse(requests []*request) (effects []Effect) {
	for _, r := range requests {
		effects = append(effects, Refuse{r.client, r.id})
		m.withdraw(r)
	}
	return effects
}

// lost ends every client that was confirmed a channel, or may have been: its mark may be on its way. What is left waits for
// another connection.
func (m *Machine) lost() (effects []Effect) {
	var ended []*Client
	seen := map[*Client]bool{}
	end := func(c *Client) {
		if !seen[c] {
			seen[c] = true
			ended = append(ended, c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.channels)) {
		c := m.channels[name]
		for _, client := range c.clients {
			end(client)
		}
		c.state = absent
		m.change(c)
	}
	for _, r := range m.asked {
		end(r.client)
	}
	m.moving = m.moving[:0]
	for _, client := range ended {
		m.leave(client)
		effects = append(effects, End{client})
	}
	return effects
}
