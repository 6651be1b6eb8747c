package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"fencepost/internal/sqltext"
	"fencepost/internal/wire"
)

// builder makes a Catalog of the rows of a look, which come in the order of contents.
type builder struct {
	graph
	c, last *Catalog

	texts      map[[2]uint32]string // names of schemas, languages and extensions, by the kind of row and OID
	members    map[uint32]string    // the extensions of functions
	builtins   map[uint32]string    // the names of those that are not immutable
	symbols    map[string]string    // the same by their symbols in C
	functions  map[uint32]*function
	relations  map[uint32]relation
	types      map[uint32]string
	operators  map[uint32]uint32  // their functions
	generated  map[[2]uint32]byte // by relation and column
	named      []namedObject
	links      []link
	anywhere   int32
	atLogin    int32
	versions   map[string]bool
	incomplete bool
}

type function struct {
	schema, language, extension, symbol string
	size                                string // of its source
	immutable, volatile                 bool
}

// known reports whether f belongs to an extension whose sources were read. f may be nil.
func (f *function) known() bool { return f != nil && slices.Contains(stateless, f.extension) }

type relation struct {
	name      string
	kind      byte
	protected bool // by row security
}

type namedObject struct {
	object
	name     string
	callable bool
	unary    bool
}

// link is code whose names are looked up when all are known.
type link struct {
	node int32
	*code
	of *function // whose body it is
}

type codeKey struct {
	kind byte
	oid  uint32
}

func build(l *Look) *Catalog {
	c := &Catalog{identity: new(byte), fingerprint: l.fingerprint, codes: map[codeKey]*code{}, reaches: []Reach{{}}, functions: map[uint32]int32{},
		builtins: map[uint32]Effects{}, types: map[uint32]int32{}, settable: map[string]bool{}}
	b := &builder{graph: graph{nodes: make([]node, 1), objects: map[object]int32{}}, c: c, last: cmp.Or(l.last, &Catalog{}),
		texts: map[[2]uint32]string{}, members: map[uint32]string{}, builtins: map[uint32]string{}, symbols: map[string]string{},
		functions: map[uint32]*function{}, relations: map[uint32]relation{}, types: map[uint32]string{}, generated: map[[2]uint32]byte{},
		operators: map[uint32]uint32{}, versions: map[string]bool{}}
	b.anywhere, b.atLogin = b.add(nil), b.add(nil)
	var r row
	var reads *choiceBuilder
	if l.forReads {
		reads = newChoiceBuilder(b)
	}
	for typ, body, rest := message(l.answers); typ != 0; typ, body, rest = message(rest) {
		if typ == wire.MsgDataRow {
			r = columns(r[:0], body)
			if b.row(r); reads != nil {
				reads.row(r)
			}
		}
	}
	for _, l := range b.links {
		b.linkObjects(l)
	}
	b.nameAll()
	for _, l := range b.links {
		b.linkNames(l)
	}
	b.close()
	if reads != nil {
		c.choice = reads.finish()
	}
	b.finish()
	return c
}

// impliedOperators are those that words of SQL's look up by name.
var impliedOperators = [][2]string{{"like", "~~ !~~"}, {"ilike", "~~* !~~*"}, {"similar", "~ !~"}, {"between", "< <= > >="}, {"in", "= <>"},
	{"case", "="}, {"nullif", "="}, {"distinct", "="}, {"using", "="}, {"natural", "="}}

// nameAll gives the objects their names. Relations and types without nodes reach nothing.
func (b *builder) nameAll() {
	for _, o := range b.named {
		if o.callable {
			b.names.put(nameOf(o.name)).callable = true
		}
		first, found := b.objects[o.object]
		switch {
		case !found:
		case o.class == aFunction:
			b.name(o.name, call, first)
			b.runs(b.byName(anyName, call), first)
			if b.functions[o.oid].known() {
				b.runs(b.byName(nameOf(o.name)^amongKnown, call), first)
			}
			if o.unary {
				b.name(o.name, attribute, first)
			}
		case o.class == anOperator:
			b.name(o.name, read, first)
			for _, implied := range impliedOperators {
				if slices.Contains(strings.Fields(implied[1]), o.name) {
					b.name(implied[0], read, first)
				}
			}
		default:
			for as := range (allRoles &^ (call.set() | attribute.set() | define.set())).each {
				b.name(o.name, as, first+int32(as))
				if o.oid >= firstUserOID {
					b.runs(b.byName(anyName, as), first+int32(as))
				}
			}
		}
	}
}

// linkObjects gives a node what its code does, and the objects that it uses.
func (b *builder) linkObjects(l link) {
	direct := code{does: l.does, why: slices.Clone(l.why), settings: slices.Clone(l.settings)}
	if l.converts && (l.of == nil || l.of.extension == "") {
		direct.does |= depends
	}
	if l.of.known() {
		direct.does &^= depends | Opaque
	}
	for _, f := range l.refs {
		switch {
		case f.class == aFunction && f.oid < firstUserOID:
			b.builtin(&direct, b.builtins[f.oid], f)
		case f.class == aRelation:
			direct.does |= depends
			fallthrough
		default:
			for as := range f.as.each {
				b.runs(l.node, b.of(f.object, as))
			}
		}
	}
	var reach Reach
	if direct.does&Opaque != 0 {
		reach.Guesses = l.guesses
	}
	for _, name := range direct.settings {
		setting := b.c.setting(name)
		reach.Add(setting)
		direct.note(setting.Does|depends, "sets "+name)
	}
	reach.Does |= direct.does
	n := &b.nodes[l.node]
	n.Add(reach)
	n.own, n.why = n.own|reach.Does, append(n.why, direct.why...)
}

// builtin notes a call of a built-in function by its name, which is "" if it is immutable.
func (b *builder) builtin(to *code, name string, f ref) {
	switch does := builtin(name); {
	case name == "":
	case name == "set_config":
		r := reader{code: to}
		r.changes(f.first, f.third == yes)
		to.does |= depends
	case strings.Contains(slotMakers, name) && f.third == no:
		to.does |= depends
	default:
		to.note(does|depends, name)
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
			for as := range u.as.each {
				if n.at[as] != 0 {
					b.runs(l.node, n.at[as])
				}
			}
		}
	}
	for _, name := range l.calls {
		if n := b.names.get(sqltext.HashOf(name)); (n == nil || !n.callable) && !known {
			caller := &b.nodes[l.node]
			if caller.own&Opaque == 0 {
				caller.why = append(caller.why, "calls "+strings.Trim(name, "\x00")+", which is not known")
			}
			caller.Does, caller.own = caller.Does|Opaque, caller.own|Opaque
		}
	}
}

// finish keeps what Reach needs of the closed graph.
func (b *builder) finish() {
	c, places := b.c, map[string]int32{}
	reach := func(node int32) Reach {
		r := b.nodes[node].Reach
		r.Does &^= depends
		return r
	}
	place := func(node int32) int32 {
		r := reach(node)
		if r.Does == 0 {
			return 0
		}
		key := string(rune(r.Does)) + strings.Join(r.Settings, "\x00") + "\x01" + strings.Join(r.Guesses, "\x00")
		if places[key] == 0 {
			places[key], c.reaches = int32(len(c.reaches)), append(c.reaches, r)
			c.all.Add(r)
		}
		return places[key]
	}
	for _, s := range b.names.slots {
		if s.at == 0 {
			continue
		}
		n := b.names.values[s.at-1]
		e := entry{callable: n.callable}
		for as := range allRoles.each {
			if e.at[as] = place(n.at[as]); e.at[as] != 0 {
				e.reaches |= as.set()
			}
		}
		if e.reaches != 0 || e.callable {
			*c.names.put(s.name) = e
		}
		c.used |= e.reaches
	}
	for _, o := range b.named {
		if first, found := b.objects[o.object]; found && o.class == aFunction {
			c.functions[o.oid] = place(first)
		} else if found && o.class == aType && place(first) != 0 {
			c.types[o.oid] = place(first)
		}
	}
	c.always, c.login = c.reaches[place(b.anywhere)], reach(b.atLogin)
	if c.always.Does&Draws != 0 {
		c.always.Sequence = 1
	}
	c.suspects, c.count = b.suspects(), len(b.functions)
	if b.incomplete {
		c.fingerprint = "" // the next look fetches everything
	} else {
		c.versions = strings.Join(slices.Sorted(maps.Keys(b.versions)), ",")
	}
}
