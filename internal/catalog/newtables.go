package catalog

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
)

// The time for a build grows with the size of the database. The most frequent change is a new table that runs none of the database's
// code, so this file adds such tables to a catalog without a build.

// withNewTables returns the catalog for a later snapshot. It returns nil if that differs by more than such tables. latest has the
// common rows.
func (c *Catalog) withNewTables(next *snapshot, latest *response) *Catalog {
	if c.forReads() || c.plannerRunsCode || next.source != c.snapshot.source {
		return nil
	}
	added, isAll := next.rowsAddedTo(c.snapshot)
	if !isAll || !hasOnlyPlainTables(added) {
		return nil
	}
	// The new tables depend on nothing else, so a catalog of them alone says what they do.
	tables, err := build(&snapshot{source: next.source, chunks: []*chunk{added}}, latest.onlyBuiltins(), 0, Options{})
	if err != nil || !tables.drawsAtMostInDefaults() || tables.hasIndirectCaller {
		return nil
	}

	sum := new(*c)
	changedNames := sum.addDraws(tables)
	if next.hasCodeThatUses(changedNames) {
		return nil
	}
	sum.identity = new(byte)
	sum.LoginSettings = latest.login
	sum.snapshot = next
	sum.relationCount += tables.relationCount
	sum.bytes += sum.growingBytes() - c.growingBytes()
	return sum
}

// growingBytes is the size of the parts that withNewTables replaces.
func (c *Catalog) growingBytes() int64 {
	return c.snapshot.bytes + c.names.bytes() + sliceBytes(c.reaches)
}

// drawsAtMostInDefaults reports whether the catalog's only effect, if it has any, is a nextval() in defaults.
func (c *Catalog) drawsAtMostInDefaults() bool {
	return c.all.Does&^Draws == 0 && c.used&^(insert.set()|defaults.set()) == 0
}

// rowsAddedTo returns the rows that an earlier snapshot lacks. It reports false if a row has also changed or gone, or if there are many.
func (s *snapshot) rowsAddedTo(earlier *snapshot) (added *chunk, isAll bool) {
	const maxAddedBytes = 64 << 10
	isGone := func(c *chunk) bool { return findChunk(s.chunks, c.id) == nil }
	if slices.ContainsFunc(earlier.chunks, isGone) {
		return nil, false
	}
	added = new(chunk)
	var writer chunkWriter
	for _, c := range s.chunks {
		before := findChunk(earlier.chunks, c.id)
		if c.matches(before) {
			continue
		}
		oldRows, keptRows := rowSetOf(before), map[rowContents]bool{}
		for r, b := range c.rows {
			if contents := contentsOf(r, b); oldRows[contents] {
				keptRows[contents] = true
			} else {
				writer.add(added, r, b)
			}
		}
		if len(keptRows) < len(oldRows) || added.bytes() > maxAddedBytes {
			return nil, false
		}
	}
	return added, true
}

type rowContents struct {
	columns string
	body    *body
}

func contentsOf(r row, b *body) rowContents { return rowContents{string(bytes.Join(r, []byte{0})), b} }

// rowSetOf is empty for nil.
func rowSetOf(c *chunk) map[rowContents]bool {
	set := map[rowContents]bool{}
	if c != nil {
		for r, b := range c.rows {
			set[contentsOf(r, b)] = true
		}
	}
	return set
}

// hasOnlyPlainTables reports whether all rows describe ordinary tables of the same chunk, whose expressions use only built-in objects.
func hasOnlyPlainTables(c *chunk) bool {
	isTable, isRowType := map[uint32]bool{}, map[uint32]bool{}
	isUsersObject := func(r ref) bool { return r.oid >= firstUserOID }
	for r, b := range c.rows {
		var isPlain bool
		switch r.letter(0) {
		case rowRelation:
			oid, kind, rowType := r.oid(1), r.letter(4), r.oid(6)
			isTable[oid] = true
			isRowType[rowType] = true
			isPlain = kind == 'r'
		case rowType:
			element, base := r.oid(4), r.oid(5)
			isPlain = isRowType[element] && base == 0
		case rowIdentity:
			isPlain = isTable[r.oid(2)]
		case rowForeignKey:
			setsDefault := r.letter(4) == 'd' || r.letter(5) == 'd'
			isPlain = isTable[r.oid(2)] && !setsDefault
		case rowCode:
			kind, owner := r.letter(1), r.oid(4)
			isExpression := kind == codeDefault || kind == codeCheck || kind == codeIndex
			isPlain = isExpression && isTable[owner] && !slices.ContainsFunc(b.refs, isUsersObject)
		}
		if !isPlain {
			return false
		}
	}
	return true
}

// onlyBuiltins returns a response with the list of built-in functions, and nothing else.
func (a *response) onlyBuiltins() *response {
	builtins := new(response)
	for r := range a.common.rows {
		if r.letter(0) == rowBuiltin {
			builtins.writer.add(&builtins.common, r, nil)
		}
	}
	return builtins
}

// addDraws gives Draws to all names that reach anything in another catalog. It returns those that did not have it yet. c must be a
// fresh copy, and what it shares with its original stays unchanged.
func (c *Catalog) addDraws(other *Catalog) (changed map[sqltext.Hash]bool) {
	changed = map[sqltext.Hash]bool{}
	c.names = table[entry]{slots: slices.Clone(c.names.slots), values: slices.Clone(c.names.values)}
	c.reaches = slices.Clone(c.reaches)
	c.used |= other.used
	c.all.Does |= other.all.Does
	for _, s := range other.names.slots {
		if s.at == 0 {
			continue
		}
		e := c.names.put(s.name)
		for as := range other.names.get(s.name).reaches.each {
			reach := c.reaches[e.at[as]]
			if reach.Does&Draws != 0 {
				continue
			}
			reach.Does |= Draws
			e.reaches |= as.set()
			e.at[as] = int32(len(c.reaches))
			c.reaches = append(c.reaches, reach)
			changed[s.name] = true
		}
	}
	return changed
}

// hasCodeThatUses reports whether a function's source has one of some names. Its verdict may then change with theirs.
func (s *snapshot) hasCodeThatUses(names map[sqltext.Hash]bool) bool {
	usesOne := func(b *body) bool {
		return slices.ContainsFunc(b.uses, func(u use) bool { return names[u.name] })
	}
	return slices.ContainsFunc(s.chunks, func(c *chunk) bool { return slices.ContainsFunc(c.bodies, usesOne) })
}
