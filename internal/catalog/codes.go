package catalog

import (
	"cmp"
	"slices"
	"strconv"

	"fencepost/internal/sqltext"
)

// code takes a body or an expression, and hangs it where it runs.
func (b *builder) code(r row) {
	kind, owner, name := r.letter(1), r.oid(4), r.text(6)
	c, table := b.read(r), b.relations[owner]
	o, as, label := object{aRelation, owner}, maintain.set(), ""
	switch kind {
	case codeSource, codeAtomic, codeArguments:
		if f := b.functions[owner]; f != nil {
			b.links = append(b.links, link{b.of(object{aFunction, owner}, call), c, f})
		}
		return
	case codeDefault:
		as, label = defaults.set(), "default of "
		if stored := b.generated[[2]uint32{owner, r.oid(5)}]; stored != 0 {
			if as, label = maintain.set(), "generated column of "; stored != 's' {
				as |= read.set()
			}
		}
	case codeCheck:
		label = "check " + name + " of "
	case codeDomainCheck:
		o.class, as, label, table.name = aType, read.set(), "domain ", b.types[owner]
	case codeTypeDefault:
		o.class, as, label, table.name = aType, defaults.set(), "default of ", b.types[owner]
	case codeIndex, codeStatistics:
		label = "index or statistics of "
	case codePartitionKey:
		as, label = bounds.set(), "partition key of "
	case codePolicy, codePolicyCheck:
		if as, label = policyRoles(kind, r.letter(5)), "policy "+name+" on "; !table.protected {
			return
		}
	case codeRule:
		as, label = b.rule(r, c)
	case codeTrigger:
		as, label = triggerRoles(append(r.oids(5), 0)[0]), "trigger "+name+" on "
	}
	n := b.add(&piece{name: label + table.name})
	b.links = append(b.links, link{node: n, code: c})
	if detail := r.oids(5); kind == codeTrigger && len(detail) == 2 {
		b.calls(n, "", detail[1])
	}
	for role := range as.each {
		b.runs(b.of(o, role), n)
	}
}

// policyRoles are those in which a part of a policy runs. SELECT … FOR UPDATE has the USING of UPDATE.
func policyRoles(part, command byte) roles {
	switch {
	case command == 'a':
		return arrive.set()
	case command == 'd':
		return remove.set()
	case part == codePolicyCheck && command == 'w':
		return update.set()
	case part == codePolicyCheck:
		return arrive.set() | update.set()
	}
	return read.set()
}

// triggerRoles reads tgtype.
func triggerRoles(events uint32) (as roles) {
	for i, role := range []role{arrive, remove, update, truncate} {
		if events&(4<<i) != 0 {
			as |= role.set()
		}
	}
	return as
}

func (b *builder) rule(r row, c *code) (as roles, label string) {
	owner := r.oid(4)
	switch event := r.oid(5); {
	case event == commandUpdate:
		as = update.set()
	case event == commandInsert:
		as = insert.set()
	case event == commandDelete:
		as = remove.set()
	case b.relations[owner].kind == 'm':
		return refresh.set(), "materialized view "
	default:
		for _, base := range c.refs { // the view may be updatable
			for _, write := range []role{insert, update, remove, defaults} {
				if base.class == aRelation {
					b.runs(b.table(owner, write), b.table(base.oid, write))
				}
			}
		}
		return read.set(), "view "
	}
	return as, "rule " + r.text(6) + " on "
}

// read returns the code of a row: what the last look has made of it, if the server has left it out.
func (b *builder) read(r row) *code {
	key, version, f := codeKey{r.letter(1), r.oid(2)}, r.text(3), b.functions[r.oid(2)]
	b.versions[strconv.Itoa(int(r.oid(3)))] = true
	if key.kind == codeSource && f != nil {
		version += " " + f.size
	}
	c := b.last.codes[key]
	switch {
	case r.at(7) != nil:
		c = &code{version: version}
		if key.kind == codeSource && f != nil {
			readSource(c, r.raw(7), f.language)
		} else {
			readTree(c, r.raw(7))
		}
		c.compact()
	case c == nil || c.version != version: // another server has given the transaction's number to something else
		b.incomplete = true
		return &code{does: Opaque, why: []string{"not read yet"}}
	}
	b.c.codes[key] = c
	return c
}

func readSource(c *code, body []byte, language string) {
	r := reader{code: c, source: source{l: sqltext.Lex(body)}, pl: language == "plpgsql"}
	if r.pl || language == "sql" {
		r.run()
	} else {
		r.foreignLanguage(language)
	}
	if c.does&Opaque != 0 {
		r.guess()
	}
}

// compact makes code fit for keeping.
func (c *code) compact() {
	slices.SortFunc(c.uses, func(a, b use) int { return cmp.Compare(a.name, b.name) })
	var uses []use
	for _, u := range c.uses {
		if n := len(uses); n > 0 && uses[n-1].name == u.name {
			uses[n-1].as |= u.as
		} else {
			uses = append(uses, u)
		}
	}
	slices.Sort(c.calls)
	slices.Sort(c.settings)
	slices.SortFunc(c.refs, func(a, b ref) int { return cmp.Or(cmp.Compare(a.oid, b.oid), cmp.Compare(a.as, b.as)) })
	c.uses, c.refs = slices.Clone(uses), slices.Clone(slices.Compact(c.refs))
	c.calls, c.settings = slices.Clone(slices.Compact(c.calls)), slices.Clone(slices.Compact(c.settings))
}
