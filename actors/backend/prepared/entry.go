package prepared

import "time"

// entry is one Parse that a server connection has. A text has several, its siblings, where clients resolved it to different shapes.
type entry struct {
	name    string
	st      *Statement
	shape   *shape
	reading Reading
	serial  uint64 // the Clock at its Parse
	since   uint64 // the Clock before the holding of its Parse began
	held    uint32 // the holding that used it last

	// Of one that stands for unnamed statements: the Occasion of its Parse.
	parsed time.Time
	ddls   uint64
	// bindsLeft is how many more Binds such a statement may serve.
	bindsLeft int

	present    bool // among the entries
	distrusted bool // it serves nobody any more

	sibling, newer, older *entry
}

// entries are those of one server connection, by their statements and in the order of their last use. Each holds its statement.
type entries struct {
	first          map[*Statement]*entry // of the siblings
	newest, oldest *entry
	count, bytes   int
}

func (l *entries) add(e *entry) {
	if l.first == nil {
		l.first = map[*Statement]*entry{}
	}
	e.present, e.sibling = true, l.first[e.st]
	l.first[e.st] = e
	e.st.refs++
	l.count++
	l.bytes += e.st.size()
	l.link(e)
}

func (l *entries) remove(e *entry, from *Store) {
	if !e.present {
		return
	}
	switch before := l.first[e.st]; {
	case before != e:
		for before.sibling != e {
			before = before.sibling
		}
		before.sibling = e.sibling
	case e.sibling != nil:
		l.first[e.st] = e.sibling
	default:
		delete(l.first, e.st)
	}
	l.count--
	l.bytes -= e.st.size()
	l.unlink(e)
	e.present, e.sibling, e.newer, e.older = false, nil, nil, nil
	from.release(e.st)
}

// rehome gives each entry the statement that takes the place of its own.
func (l *entries) rehome(instead func(*Statement) *Statement) {
	clear(l.first)
	for e := l.oldest; e != nil; e = e.newer {
		e.st = instead(e.st)
		e.sibling, l.first[e.st] = l.first[e.st], e
	}
}

func (l *entries) link(e *entry) {
	e.older, e.newer = l.newest, nil
	if l.newest != nil {
		l.newest.newer = e
	} else {
		l.oldest = e
	}
	l.newest = e
}

func (l *entries) unlink(e *entry) {
	if e.newer != nil {
		e.newer.older = e.older
	} else {
		l.newest = e.older
	}
	if e.older != nil {
		e.older.newer = e.newer
	} else {
		l.oldest = e.newer
	}
}
