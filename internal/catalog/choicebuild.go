package catalog

import (
	"cmp"
	"hash/maphash"
	"slices"

	"fencepost/internal/sqltext"
)

// choiceBuilder makes a choice of the rows of a snapshot, after the builder has had them. Its graph has a node for each object and for each
// name in a usage; a node has the highest reason of all that it needs.
type choiceBuilder struct {
	b *builder
	c *choice

	nodes       list[choiceNode]
	edges       list[choiceEdge]
	objects     [classCount]map[uint32]int32
	names       table[[usages]int32]
	sharedNeeds map[*needs]int32  // the nodes of bodies
	builtins    map[uint32]string // the immutable ones that may be about the server
	symbols     map[string]string // the same by their symbols in C
	machinery   [][4]uint32       // of casts and operator classes: two types, a function or an operator
	links       []choiceLink
	// sequencesView is the OID of pg_sequences, which differs between versions.
	sequencesView uint32
}

type choiceNode struct {
	stays    Reason
	missing  bool   // no row has described the object
	lastEdge int32  // of those that lead to its users
	typeOID  uint32 // if it is a type that has a row
}

type choiceEdge struct{ user, previous int32 }

type choiceLink struct {
	node int32
	*needs
}

// anyRead is the node of what may run in any statement.
const anyRead = 1

func newChoiceBuilder(b *builder) *choiceBuilder {
	b.c.choice = &choice{settable: b.c.settable, seed: maphash.MakeSeed()}
	g := &choiceBuilder{b: b, c: b.c.choice, sharedNeeds: map[*needs]int32{}, builtins: map[uint32]string{}, symbols: map[string]string{}}
	// Most relations have a sequence, a row type and an array type.
	expected := 2 * len(b.relations)
	g.objects = [classCount]map[uint32]int32{aFunction: {}, anOperator: {},
		aRelation: make(map[uint32]int32, expected), aType: make(map[uint32]int32, expected)}
	g.nodes.add(choiceNode{}) // anyRead
	g.note(g.byName(sqltext.HashOf("information_schema"), asSchema), Server)
	return g
}

func (g *choiceBuilder) note(node int32, r Reason) {
	n := g.nodes.at(node)
	n.stays = max(n.stays, r)
}

func (g *choiceBuilder) of(o object) int32 {
	n := g.objects[o.class][o.oid]
	if n == 0 {
		n = g.nodes.add(choiceNode{missing: true})
		g.objects[o.class][o.oid] = n
	}
	return n
}

// described is the node of an object that has a row.
func (g *choiceBuilder) described(class class, oid uint32) int32 {
	n := g.of(object{class, oid})
	g.nodes.at(n).missing = false
	if class == aType {
		g.nodes.at(n).typeOID = oid
	}
	return n
}

func (g *choiceBuilder) byName(name sqltext.Hash, as usage) int32 {
	at := g.names.put(name)
	if at[as] == 0 {
		at[as] = g.nodes.add(choiceNode{})
	}
	return at[as]
}

func (g *choiceBuilder) edge(user, used int32) {
	n := g.nodes.at(used)
	n.lastEdge = g.edges.add(choiceEdge{user, n.lastEdge})
}

// name lets a name stand for a node in some usages.
func (g *choiceBuilder) name(name string, node int32, all ...usage) {
	hash, isForeign := sqltext.HashOf(name), !isASCII(name)
	for _, as := range all {
		g.edge(g.byName(hash, as), node)
		if isForeign {
			g.edge(g.byName(foreignName, as), node)
		}
	}
}

// uses notes that a node needs objects. The built-in types and operators are all alike.
func (g *choiceBuilder) uses(node int32, class class, oids ...uint32) {
	for _, oid := range oids {
		switch {
		case oid >= firstUserOID:
			g.edge(node, g.of(object{class, oid}))
		case class == aRelation && oid == g.sequencesView:
			g.note(node, Sequence)
		case class == aRelation:
			g.note(node, Server)
		case class == aFunction:
			g.builtin(node, cmp.Or(g.b.builtins[oid], g.builtins[oid]))
		}
	}
}

// builtin notes a call of a built-in function by its name, which is "" if it is plainly immutable.
func (g *choiceBuilder) builtin(node int32, name string) {
	if w := words.get(sqltext.HashOf(name)); w != nil && w.callable && !w.grammar {
		g.note(node, w.stays)
	} else if name != "" {
		g.note(node, Unknown)
	}
}

func (g *choiceBuilder) link(l choiceLink) {
	g.note(l.node, l.stays)
	for _, o := range l.objects {
		g.uses(l.node, o.class, o.oid)
	}
	for _, name := range l.settings {
		g.note(l.node, g.c.setting([]byte(name)))
	}
	for _, n := range l.names {
		if at := g.names.get(n.name); at != nil && at[n.as] != 0 {
			g.edge(l.node, at[n.as])
		} else if n.certain {
			g.note(l.node, Unknown)
		}
	}
}

// linkMachinery gives casts and operator classes, which run without being named, to the first of their types that is a user's.
func (g *choiceBuilder) linkMachinery() {
	for _, m := range g.machinery {
		user := int32(anyRead)
		if i := slices.IndexFunc(m[:2], func(oid uint32) bool { return oid >= firstUserOID }); i >= 0 {
			user = g.of(object{aType, m[i]})
		}
		g.uses(user, aFunction, g.b.scripted([]uint32{m[2], g.b.operators[m[3]]})...)
	}
}

// findReasons gives up if it needs too much memory.
func (g *choiceBuilder) findReasons(chunks []*chunk) {
	for _, c := range chunks {
		for r, body := range c.rows {
			g.row(r, body)
		}
		if !g.fits() {
			return
		}
	}
	for _, l := range g.links {
		g.link(l)
		if !g.fits() {
			return
		}
	}
	g.linkMachinery()
	g.close()
	g.finish()
}

// close gives every node the highest reason of all that it needs.
func (g *choiceBuilder) close() {
	var work []int32
	for i := int32(1); i <= g.nodes.length; i++ {
		if g.nodes.at(i).missing {
			g.note(i, Unknown)
		}
		if g.nodes.at(i).stays != Anywhere {
			work = append(work, i)
		}
	}
	for ; len(work) > 0; work = work[1:] {
		n := g.nodes.at(work[0])
		for at := n.lastEdge; at != 0; at = g.edges.at(at).previous {
			if user := g.edges.at(at).user; g.nodes.at(user).stays < n.stays {
				g.note(user, n.stays)
				work = append(work, user)
			}
		}
	}
}

// finish keeps what a Chooser needs of the closed graph.
func (g *choiceBuilder) finish() {
	c := g.c
	custom := g.spreadCustomSettings()
	c.custom = map[usedName][]string{}
	c.customAlways = custom[anyRead]
	for _, s := range g.names.slots {
		if s.at == 0 {
			continue
		}
		m := c.names.put(s.name)
		for as, node := range g.names.values[s.at-1] {
			if node == 0 {
				continue
			}
			if settings := custom[node]; settings != nil {
				c.custom[usedName{s.name, usage(as)}] = settings
			}
			m.known |= 1 << as
			m.stays[as] = g.nodes.at(node).stays
			if m.stays[as] != Anywhere {
				c.suspect |= 1 << as
			}
		}
	}
	c.types = make(map[uint32]Reason, len(g.objects[aType]))
	for i := range g.nodes.length {
		if n := g.nodes.at(i + 1); n.typeOID != 0 {
			c.types[n.typeOID] = n.stays
		}
	}
	c.always = g.nodes.at(anyRead).stays
}
