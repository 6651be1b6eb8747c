package evidence

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Limits bound a Table. Zero fields: DefaultLimits.
type Limits struct {
	Total       int           // records with an observer
	PerObserver int           // records of one observer
	Strangers   int           // observers that are not members (yet, or any more)
	Shards      int           // shards whose generation is kept, beside those of Keep
	Stranger    time.Duration // how long records of an observer that is not a member, and silent, are kept
	MaxAge      time.Duration // of an Observed
	Departed    int           // claims of such observers that are kept: those about shards of Keep
	Retired     int           // observers remembered after their records went, so that old packets do not bring them back
}

// DefaultLimits are enough for a fleet of 50 with 100 hosts each.
var DefaultLimits = Limits{Total: 16384, PerObserver: 1024, Strangers: 64, Shards: 4096, Stranger: time.Minute,
	MaxAge: 10 * time.Minute, Departed: 4096, Retired: 4096}

func (l Limits) withDefaults() Limits {
	d := DefaultLimits
	return Limits{
		Total: cmp.Or(l.Total, d.Total), PerObserver: cmp.Or(l.PerObserver, d.PerObserver), Strangers: cmp.Or(l.Strangers, d.Strangers),
		Shards: cmp.Or(l.Shards, d.Shards), Stranger: cmp.Or(l.Stranger, d.Stranger), MaxAge: cmp.Or(l.MaxAge, d.MaxAge),
		Departed: cmp.Or(l.Departed, d.Departed), Retired: cmp.Or(l.Retired, d.Retired),
	}
}

// Outcome is what became of a record in Merge.
type Outcome uint8

// The outcomes.
const (
	News     Outcome = iota // the register has a new value: tell it on
	Known                   // the register has this value or a later one
	Rejected                // seen before FORGET, of an observer that is gone, too old, or beyond a limit
)

// Table is the join of all records. An observer's claims about shards of Keep outlive it: of each host and cluster the
// claim with the highest timeline, until FORGET. The zero value is not usable; see NewTable. It is not safe for concurrent use.
type Table struct {
	limits      Limits
	observers   []*observer
	retired     []Boot // oldest first
	generations map[Shard]uint64
	orders      map[Shard]*ordered
	kept        map[Shard]bool // there is always room for their generations, and claims about them outlive their observers
	departed    map[departedKey]*Record
}

// observer is who wrote records. One that is no member, because it has left or is not heard by those who say who is, is a stranger: it
// is forgotten when it has been silent for a while.
type observer struct {
	boot    Boot
	member  bool
	since   time.Time // when it became a stranger, or had something new
	records map[Key]*Record
}

// NewTable makes an empty table.
func NewTable(limits Limits) *Table {
	return &Table{limits: limits.withDefaults(), generations: map[Shard]uint64{},
		orders: map[Shard]*ordered{}, kept: map[Shard]bool{}, departed: map[departedKey]*Record{}}
}

// Merge adds a record. Merging is idempotent, and as long as no limit is reached commutative and associative.
func (t *Table) Merge(now time.Time, r Record) Outcome {
	switch r.Kind {
	case Generation:
		return t.raise(r.Shard, r.Floor.Generation)
	case Claimed:
		if t.raise(r.Shard, r.Floor.Generation) == Rejected || t.forgotten(r) {
			return Rejected
		}
	case Ordered:
		return t.order(r)
	case Observed, Noticed:
		if now.Sub(r.At) > t.limits.MaxAge {
			return Rejected
		}
	}
	o := t.find(r.Observer)
	if o == nil && slices.Contains(t.retired, r.Observer) {
		return t.depart(r)
	}
	if o == nil {
		if strangers := t.strangers(); len(strangers) >= t.limits.Strangers {
			t.forget(strangers[0])
		}
		o = t.observer(r.Observer)
	}
	switch held := o.records[r.Key]; {
	case held == nil && !t.makeRoom(o):
		return Rejected
	case held == nil:
	case later(r, *held) <= 0:
		return Known
	case r.Seq == held.Seq && r.Floor == held.Floor && r.Observation == held.Observation && r.Seat == held.Seat && r.Idle == held.Idle && r.Opinion == held.Opinion && r.Notice == held.Notice:
		held.At = r.At // the same value, from a member that knew it sooner
		return Known
	}
	o.records[r.Key], o.since = &r, now
	return News
}

// makeRoom makes room for one more record of an observer, at the cost of strangers or else of what it wrote longest ago.
func (t *Table) makeRoom(o *observer) bool {
	for len(o.records) >= t.limits.PerObserver || t.live() >= t.limits.Total {
		switch strangers := t.strangers(); {
		case len(o.records) < t.limits.PerObserver && len(strangers) > 0 && strangers[0] != o:
			t.forget(strangers[0])
		case len(o.records) == 0:
			return false
		default:
			oldest := slices.MinFunc(slices.Collect(maps.Values(o.records)), func(a, b *Record) int {
				return cmp.Or(cmp.Compare(a.Seq, b.Seq), a.Key.compare(b.Key))
			})
			delete(o.records, oldest.Key)
		}
	}
	return true
}

// live is how many records the observers have.
func (t *Table) live() (n int) {
	for _, o := range t.observers {
		n += len(o.records)
	}
	return n
}

// find is nil for an observer that is not known.
func (t *Table) find(b Boot) *observer {
	if i := slices.IndexFunc(t.observers, func(o *observer) bool { return o.boot == b }); i >= 0 {
		return t.observers[i]
	}
	return nil
}

// observer finds an observer, or adds it as a stranger.
func (t *Table) observer(b Boot) *observer {
	if t.find(b) == nil {
		t.observers = append(t.observers, &observer{boot: b, records: map[Key]*Record{}})
	}
	return t.find(b)
}

// strangers are the observers that are no members, the one that has been silent for longest first.
func (t *Table) strangers() []*observer {
	all := slices.DeleteFunc(slices.Clone(t.observers), func(o *observer) bool { return o.member })
	slices.SortStableFunc(all, func(a, b *observer) int { return a.since.Compare(b.since) })
	return all
}

// sortedKeys are the keys of a map in an order that does not depend on chance.
func sortedKeys[K comparable, V any](m map[K]V, compare func(K, K) int) []K {
	return slices.SortedFunc(maps.Keys(m), compare)
}

// Keep says that a shard is one of this process's own: its generation is kept however many others are heard of, and what
// was claimed about it, also by members that are gone.
func (t *Table) Keep(s Shard) { t.kept[s] = true }

// raise takes a shard's generation in. One that is further ahead than any number of FORGETs explains is not believed, so
// that no member can use the numbers up.
func (t *Table) raise(s Shard, generation uint64) Outcome {
	known, ok := t.generations[s]
	switch {
	case generation <= known:
		return Known
	case generation-known > maxJump, !ok && !t.kept[s] && len(t.generations) >= t.limits.Shards:
		return Rejected
	}
	t.generations[s] = generation
	return News
}

const maxJump = 1 << 20

func (t *Table) forget(o *observer) {
	for _, k := range sortedKeys(o.records, Key.compare) {
		t.depart(*o.records[k])
	}
	t.observers = slices.DeleteFunc(t.observers, func(p *observer) bool { return p == o })
}

// drop removes records of all observers.
func (t *Table) drop(void func(Record) bool) {
	for _, o := range t.observers {
		maps.DeleteFunc(o.records, func(_ Key, r *Record) bool { return void(*r) })
	}
}

// Joined says that the process is a member.
func (t *Table) Joined(b Boot) {
	t.retired = slices.DeleteFunc(t.retired, func(r Boot) bool { return r == b })
	t.observer(b).member = true
}

// Left says that the process is no member any more, for whatever reason. Its records stay for a while.
func (t *Table) Left(now time.Time, b Boot) {
	if o := t.find(b); o != nil && o.member {
		o.member, o.since = false, now
	}
}

// Expire drops the records of observers that have not been members for a while, and observations that are too old.
func (t *Table) Expire(now time.Time) (dropped int) {
	before := t.live()
	for _, o := range t.strangers() {
		if now.Sub(o.since) >= t.limits.Stranger {
			t.forget(o)
			t.retired = append(t.retired[max(0, len(t.retired)-t.limits.Retired+1):], o.boot)
		}
	}
	t.drop(func(r Record) bool { return r.Kind.fades() && now.Sub(r.At) > t.limits.MaxAge })
	return before - t.live()
}

// Get returns a register's value. Of a Generation the key needs no more than Kind and Shard.
func (t *Table) Get(k Key) (Record, bool) {
	if k.Kind == Generation {
		g, ok := t.generations[k.Shard]
		r, sound := NewGeneration(k.Shard, g)
		return r, ok && sound
	}
	if k.Kind == Ordered {
		if o := t.orders[k.Shard]; o != nil {
			return o.last, true
		}
		return Record{}, false
	}
	if o := t.find(k.Observer); o != nil && o.records[k] != nil {
		return *o.records[k], true
	}
	for _, d := range sortedKeys(t.departed, departedKey.compare) {
		if r := t.departed[d]; r.Key == k {
			return *r, true
		}
	}
	return Record{}, false
}

// GenerationOf is the highest generation heard of for a shard.
func (t *Table) GenerationOf(s Shard) uint64 { return t.generations[s] }

// Len is how many records there are, generations and orders not counted, and of how many observers, members or not.
func (t *Table) Len() (records, observers int) {
	return t.live() + len(t.departed), len(t.observers)
}

// All returns every record, generations and orders first, in a stable order.
func (t *Table) All() []Record {
	shards := sortedKeys(t.generations, func(a, b Shard) int { return slices.Compare(a[:], b[:]) })
	all := make([]Record, 0, len(shards)+t.live())
	for _, s := range shards {
		if r, ok := t.Get(Key{Kind: Generation, Shard: s}); ok {
			all = append(all, r)
		}
		if r, ok := t.Get(Key{Kind: Ordered, Shard: s}); ok {
			all = append(all, r)
		}
	}
	for _, k := range sortedKeys(t.departed, departedKey.compare) {
		all = append(all, *t.departed[k])
	}
	var live []*Record
	for _, o := range t.observers {
		live = slices.AppendSeq(live, maps.Values(o.records))
	}
	slices.SortFunc(live, func(a, b *Record) int { return a.Key.compare(b.Key) })
	for _, r := range live {
		all = append(all, *r)
	}
	return all
}

// Of returns the records of one shard.
func (t *Table) Of(s Shard) []Record {
	return slices.DeleteFunc(t.All(), func(r Record) bool { return r.Shard != s })
}
