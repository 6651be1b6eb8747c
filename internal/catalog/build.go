package catalog

import (
	"maps"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
)

// builder makes a Catalog of the rows of a snapshot, which come in the order of the sections.
type builder struct {
	graph
	c       *Catalog
	options Options

	texts     map[[2]uint32]string // names of schemas, languages and extensions, by the kind of row and OID
	members   map[uint32]string    // the extensions of functions
	builtins  map[uint32]string    // the names of those that are not immutable
	symbols   map[string]string    // the same by their symbols in C
	functions map[uint32]*function
	relations map[uint32]relation
	types     map[uint32]qualifiedName
	operators map[uint32]uint32 // their functions
	handlers  map[uint32]uint32 // of foreign-data wrappers
	links     []link
	anywhere  node
	atLogin   node
	anyDomain node // runs the checks of all domains
	planners  []node

	// plainRowTypes are those of relations whose columns all have built-in types. They run nothing, and neither do their arrays.
	plainRowTypes   map[uint32]bool
	expressions     list[expression]
	sharedCode      map[*code]sharedCode
	identifiers     list[identifier]
	identifierIndex map[string]int32

	verdictBytes int64 // of the catalog's suspects and lists of settings
	isTooLarge   bool
}

type function struct {
	schema, language, extension, symbol string
	immutable, volatile                 bool
}

// known reports whether f belongs to an extension whose sources were read. f may be nil.
func (f *function) known() bool { return f != nil && slices.Contains(stateless, f.extension) }

type relation struct {
	qualifiedName
	rowType   uint32
	kind      byte
	protected bool // by row security
}

// link is code whose names are looked up when all are known.
type link struct {
	node node
	*code
	of *function // whose body it is
}

// build fails with ErrTooLarge, and in no other way. latest is the response that has the common rows.
func build(s *snapshot, latest *response, expectedRelations int, o Options) (*Catalog, error) {
	c := &Catalog{LoginSettings: latest.login, identity: new(byte), snapshot: s, reaches: []Reach{{}}, functions: map[uint32]int32{},
		builtins: map[uint32]Effects{}, types: map[uint32]int32{}, settable: map[string]bool{}, operatorNames: map[string]bool{}}
	b := &builder{graph: newGraph(), c: c, options: o,
		texts: map[[2]uint32]string{}, members: map[uint32]string{}, builtins: map[uint32]string{}, symbols: map[string]string{},
		functions: map[uint32]*function{}, relations: make(map[uint32]relation, expectedRelations), types: map[uint32]qualifiedName{},
		operators: map[uint32]uint32{}, handlers: map[uint32]uint32{}, plainRowTypes: make(map[uint32]bool, expectedRelations),
		sharedCode: map[*code]sharedCode{}, identifierIndex: map[string]int32{}}
	b.objects[aRelation] = make(map[uint32]node, expectedRelations)
	chunks := append([]*chunk{&latest.common}, s.chunks...)
	b.findReaches(chunks)
	if o.ForReads && b.fits(0) {
		// The two graphs need not be in memory together.
		b.graph = graph{}
		b.expressions = list[expression]{}
		newChoiceBuilder(b).findReasons(chunks)
	}
	if !b.fits(0) {
		return nil, ErrTooLarge
	}
	c.relationCount = len(b.relations)
	c.bytes = b.keptBytes()
	return c, nil
}

// findReaches gives up if it needs too much memory.
func (b *builder) findReaches(chunks []*chunk) {
	b.anywhere = b.add(plainVertex, 0)
	b.atLogin = b.add(plainVertex, 0)
	b.anyDomain = b.add(plainVertex, 0)
	b.nameIndirectCallers()
	for _, c := range chunks {
		for r, body := range c.rows {
			b.row(r, body)
		}
		if !b.fits(0) {
			return
		}
	}
	for _, l := range b.links {
		b.linkObjects(l)
		b.linkNames(l)
		if !b.fits(0) {
			return
		}
	}
	b.close(func() bool { return b.fits(0) })
	if b.fits(0) {
		b.finish()
	}
}

// linkObjects gives a node what its code does, and the objects that it uses.
func (b *builder) linkObjects(l link) {
	direct := code{does: l.does, why: slices.Clone(l.why), settings: slices.Clone(l.settings), resets: l.resets}
	if l.converts && (l.of == nil || l.of.extension == "") {
		direct.does |= depends
	}
	if l.of.known() {
		direct.does &^= depends | Opaque
	}
	if l.of.isLocal() {
		direct.does &^= external
	}
	for _, f := range l.refs {
		switch {
		case f.class == aFunction && f.oid < firstUserOID:
			b.builtin(&direct, b.builtins[f.oid], f)
			b.linkIndirectCaller(l.node, b.builtins[f.oid])
		case f.class == aRelation:
			direct.does |= depends
			fallthrough
		default:
			for as := range f.as.each {
				b.runs(l.node, b.of(f.object, as))
			}
		}
	}
	reach := Reach{Resets: direct.resets}
	if direct.does&Opaque != 0 {
		reach.Guesses = l.guesses
	}
	for _, name := range direct.settings {
		setting := b.c.setting(name)
		reach.Add(setting)
		direct.note(setting.Does|depends, "sets "+name)
	}
	reach.Does |= direct.does
	b.extend(l.node, b.reaches.put(reach))
	p := b.piece(l.node)
	p.own |= reach.Does
	p.why = append(p.why, direct.why...)
}

// builtin notes a call of a built-in function by its name, which is "" if it is immutable.
func (b *builder) builtin(to *code, name string, f ref) {
	switch {
	case name == "":
	case name == "set_config":
		r := reader{code: to}
		r.changes(f.first, f.third == yes)
		if f.secondIsNull {
			r.resets(strings.ToLower(f.first), true)
		}
		to.does |= depends
	case strings.Contains(slotMakers, name) && f.third == no:
		to.does |= depends | external
	default:
		to.note(ofStableCall(name, f), name)
	}
}

// amongKnown changes a name into one that stands for the functions of known extensions alone. These call nothing else, and have so many
// names in common with others that one suspect would make all of them pay.
const amongKnown sqltext.Hash = 0x5bd1e9955bd1e995

func (b *builder) linkNames(l link) {
	known := l.of.known()
	for _, u := range l.uses {
		if known {
			u.name ^= amongKnown
		}
		if n := b.names.get(u.name); n != nil {
			b.connect(l.node, read.set(), n.node, u.as)
		}
	}
	for _, name := range l.calls {
		if n := b.names.get(sqltext.HashOf(name)); (n == nil || !n.callable) && !known {
			caller := b.piece(l.node)
			if caller.own&Opaque == 0 {
				caller.why = append(caller.why, "calls "+strings.Trim(name, "\x00")+", which is not known")
			}
			caller.own |= Opaque
			b.does(l.node, Opaque)
		}
	}
}

// finish keeps what Reach needs of the closed graph.
func (b *builder) finish() {
	c := b.c
	places := make([]int32, b.reaches.all.length+1)
	isCounted := map[*string]bool{}
	reach := func(n node) Reach {
		r := b.reach(n)
		r.Does &^= depends
		return r
	}
	place := func(n node) int32 {
		id := b.reachID(n)
		if id == 0 || places[id] != 0 {
			return places[id]
		}
		r := reach(n)
		if r.Does == 0 {
			return 0
		}
		places[id] = int32(len(c.reaches))
		c.reaches = append(c.reaches, r)
		c.all.Add(r)
		for _, names := range [][]string{r.Settings, r.Guesses} {
			if !isCounted[storageOf(names)] {
				isCounted[storageOf(names)] = true
				b.verdictBytes += sliceBytes(names)
			}
		}
		return places[id]
	}
	b.reaches.listBytes = 0 // The lists that stay are counted as part of the catalog.
	for _, s := range b.names.slots {
		if s.at == 0 {
			continue
		}
		n := b.names.values[s.at-1]
		e := entry{callable: n.callable}
		for as := range allRoles.each {
			e.at[as] = place(n.node.as(as))
			if e.at[as] != 0 {
				e.reaches |= as.set()
			}
		}
		if e.reaches != 0 || e.callable {
			*c.names.put(s.name) = e
		}
		c.used |= e.reaches
		if !b.fits(0) {
			return
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(b.functions)) {
		c.functions[oid] = place(b.objects[aFunction][oid])
	}
	for _, oid := range slices.Sorted(maps.Keys(b.objects[aType])) {
		if at := place(b.objects[aType][oid]); at != 0 {
			c.types[oid] = at
		}
	}
	always := place(b.anywhere)
	c.always = c.reaches[always]
	c.login = reach(b.atLogin)
	c.plannerRunsCode = b.plannerRunsCode()
	if c.always.Does&Draws != 0 {
		c.always.Sequence = 1
	}
	c.suspects, c.count = b.suspects(), len(b.functions)
}
