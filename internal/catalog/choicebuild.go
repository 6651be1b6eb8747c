package catalog

import (
	"cmp"
	"hash/maphash"
	"maps"
	"slices"

	"fencepost/internal/sqltext"
)

// choiceBuilder makes a choice of the rows of a look, each after the builder has had it. Its graph has a node for each object and for each
// name in a usage; a node has the highest reason of all that it needs.
type choiceBuilder struct {
	b    *builder
	c    *choice
	last map[codeKey]*needs

	nodes     []choiceNode
	objects   map[object]int32
	names     table[[usages]int32]
	rowTypes  map[uint32]uint32 // by relation
	builtins  map[uint32]string // the immutable ones that may be about the server
	symbols   map[string]string // the same by their symbols in C
	unlogged  map[uint32]bool
	machinery [][4]uint32 // of casts and operator classes: two types, a function or an operator
	links     []choiceLink
}

type choiceNode struct {
	stays   Reason
	missing bool // no row has described the object
	users   []int32
}

type choiceLink struct {
	node int32
	*needs
}

// anyRead is the node of what may run in any statement.
const anyRead = 0

func newChoiceBuilder(b *builder) *choiceBuilder {
	g := &choiceBuilder{b: b, last: cmp.Or(b.last.choice, noChoice).needs, nodes: make([]choiceNode, 1), objects: map[object]int32{},
		rowTypes: map[uint32]uint32{}, builtins: map[uint32]string{}, symbols: map[string]string{}, unlogged: map[uint32]bool{},
		c: &choice{types: map[uint32]Reason{}, settable: b.c.settable, seed: maphash.MakeSeed(), needs: map[codeKey]*needs{}}}
	g.note(g.byName(sqltext.HashOf("information_schema"), asSchema), Server)
	return g
}

func (g *choiceBuilder) note(node int32, r Reason) { g.nodes[node].stays = max(g.nodes[node].stays, r) }

func (g *choiceBuilder) of(o object) int32 {
	if g.objects[o] == 0 {
		g.objects[o], g.nodes = int32(len(g.nodes)), append(g.nodes, choiceNode{missing: true})
	}
	return g.objects[o]
}

// described is the node of an object that has a row.
func (g *choiceBuilder) described(class class, oid uint32) int32 {
	n := g.of(object{class, oid})
	g.nodes[n].missing = false
	return n
}

func (g *choiceBuilder) byName(name sqltext.Hash, as usage) int32 {
	at := g.names.put(name)
	if at[as] == 0 {
		at[as], g.nodes = int32(len(g.nodes)), append(g.nodes, choiceNode{})
	}
	return at[as]
}

func (g *choiceBuilder) edge(user, used int32) {
	g.nodes[used].users = append(g.nodes[used].users, user)
}

// name lets a name stand for a node in some usages.
func (g *choiceBuilder) name(name string, node int32, all ...usage) {
	for _, as := range all {
		if g.edge(g.byName(sqltext.HashOf(name), as), node); !isASCII(name) {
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

func (g *choiceBuilder) finish() *choice {
	for _, l := range g.links {
		g.link(l)
	}
	g.linkMachinery()
	var work []int32
	for i := range g.nodes {
		if g.nodes[i].missing {
			g.note(int32(i), Unknown)
		}
		if g.nodes[i].stays != Anywhere {
			work = append(work, int32(i))
		}
	}
	for ; len(work) > 0; work = work[1:] {
		n := g.nodes[work[0]]
		for _, user := range n.users {
			if g.nodes[user].stays < n.stays {
				g.nodes[user].stays, work = n.stays, append(work, user)
			}
		}
	}
	c := g.c
	for _, s := range g.names.slots {
		if s.at == 0 {
			continue
		}
		m := c.names.put(s.name)
		for as, node := range g.names.values[s.at-1] {
			if node == 0 {
				continue
			}
			if m.known, m.stays[as] = m.known|1<<as, g.nodes[node].stays; m.stays[as] != Anywhere {
				c.suspect |= 1 << as
			}
		}
	}
	for _, oid := range slices.Sorted(maps.Keys(c.types)) {
		c.types[oid] = g.nodes[g.objects[object{aType, oid}]].stays
	}
	c.always = g.nodes[anyRead].stays
	return c
}
