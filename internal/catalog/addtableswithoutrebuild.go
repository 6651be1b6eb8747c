package catalog

import (
	"bytes"
	"slices"

	"fencepost/internal/sqltext"
)

// The time to build a Catalog grows with the size of the database. The most frequent change is a new plain table, which runs none of the
// database's own code. This file adds plain tables to a Catalog without a full build.

// withNewTables returns the catalog for a later snapshot, without a full build. It returns nil if it cannot, for example because that
// snapshot differs from c's by more than new plain tables. The parameter latest is the last response of the Fetch, whose commonRows list
// the built-in functions.
func (c *Catalog) withNewTables(next *rowSnapshot, latest *fetchResponse) *Catalog {
	if c.hasStandbySafety() || c.plannerRunsCode || next.server != c.snapshot.server {
		return nil
	}
	added, isAll := next.rowsAddedTo(c.snapshot)
	if !isAll || !hasOnlyPlainTables(added) {
		return nil
	}
	// The new tables depend on no other object, so a catalog of only their rows has all their side effects.
	tables, err := buildCatalog(&rowSnapshot{server: next.server, chunks: []*rowChunk{added}}, latest.withOnlyBuiltins(), 0, FetchOptions{})
	if err != nil || !tables.hasOnlyNextvalDefaults() || tables.hasIndirectCaller {
		return nil
	}

	sum := new(*c)
	changedNames := sum.addAdvancesSequence(tables)
	if next.hasCodeThatUses(changedNames) {
		return nil
	}
	sum.instanceID = new(byte)
	sum.LoginSettingsDigest = latest.loginSettingsDigest
	sum.latestWriter = latest.latestWriter
	sum.snapshot = next
	sum.customSettingsRead = next.customSettingsRead()
	sum.settingUses = next.settingUses()
	sum.relationCount += tables.relationCount
	sum.bytes += sum.incrementalPartsBytes() - c.incrementalPartsBytes()
	return sum
}

// incrementalPartsBytes is the size of the parts that withNewTables replaces.
func (c *Catalog) incrementalPartsBytes() int64 {
	return c.snapshot.bytes + c.names.bytes() + sliceBytes(c.effects) + sliceBytes(c.customSettingsRead)
}

// hasOnlyNextvalDefaults reports whether the catalog knows of no side effect other than calls of nextval() in column defaults.
func (c *Catalog) hasOnlyNextvalDefaults() bool {
	return c.allEffects.Flags&^AdvancesSequence == 0 && c.usesWithEffects&^(useInsert.asSet()|useDefaults.asSet()) == 0
}

// rowsAddedTo returns the rows of s that an earlier snapshot lacks. isAll is false if a row has also changed or disappeared, or if the new
// rows take more than 64 KiB.
func (s *rowSnapshot) rowsAddedTo(earlier *rowSnapshot) (added *rowChunk, isAll bool) {
	const maxAddedBytes = 64 << 10
	isGone := func(c *rowChunk) bool { return findChunk(s.chunks, c.id) == nil }
	if slices.ContainsFunc(earlier.chunks, isGone) {
		return nil, false
	}
	added = new(rowChunk)
	var writer chunkWriter
	for _, c := range s.chunks {
		before := findChunk(earlier.chunks, c.id)
		if c.hasSameChecksum(before) {
			continue
		}
		oldRows, keptRows := rowSetOf(before), map[rowContents]bool{}
		for r, b := range c.rows {
			if contents := rowContentsOf(r, b); oldRows[contents] {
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
	body    *analyzedBody
}

func rowContentsOf(r resultRow, b *analyzedBody) rowContents {
	return rowContents{string(bytes.Join(r, []byte{0})), b}
}

// rowSetOf returns the rows of a chunk as a set. The set is empty if c is nil.
func rowSetOf(c *rowChunk) map[rowContents]bool {
	set := map[rowContents]bool{}
	if c != nil {
		for r, b := range c.rows {
			set[rowContentsOf(r, b)] = true
		}
	}
	return set
}

// hasOnlyPlainTables reports whether every row of c describes an ordinary table that is itself in c, or one of these parts of such a table:
// its array type, an identity column, a foreign key without SET DEFAULT, a default, a check or an index. The expressions must use only
// built-in objects.
func hasOnlyPlainTables(c *rowChunk) bool {
	isTable, isRowType := map[uint32]bool{}, map[uint32]bool{}
	isUsersObject := func(r objectRef) bool { return r.oid >= firstUserOID }
	for r, b := range c.rows {
		var isPlain bool
		switch r.firstByte(0) {
		case rowRelation:
			oid, kind, rowType := r.oid(1), r.firstByte(4), r.oid(6)
			isTable[oid] = true
			isRowType[rowType] = true
			isPlain = kind == 'r'
		case rowType:
			element, base := r.oid(4), r.oid(5)
			isPlain = isRowType[element] && base == 0
		case rowIdentityColumn:
			isPlain = isTable[r.oid(2)]
		case rowForeignKey:
			setsDefault := r.firstByte(4) == 'd' || r.firstByte(5) == 'd'
			isPlain = isTable[r.oid(2)] && !setsDefault
		case rowCode:
			kind, owner := r.firstByte(1), r.oid(4)
			isExpression := kind == codeDefault || kind == codeCheck || kind == codeIndex
			isPlain = isExpression && isTable[owner] && !slices.ContainsFunc(b.objectRefs, isUsersObject)
		}
		if !isPlain {
			return false
		}
	}
	return true
}

// withOnlyBuiltins returns a response with the list of built-in functions, and nothing else.
func (a *fetchResponse) withOnlyBuiltins() *fetchResponse {
	builtins := new(fetchResponse)
	for r := range a.commonRows.rows {
		if r.firstByte(0) == rowBuiltin {
			builtins.writer.add(&builtins.commonRows, r, nil)
		}
	}
	return builtins
}

// addAdvancesSequence sets the flag AdvancesSequence in c wherever the catalog other has a side effect: for the same name, and the same
// kind of use, such as an INSERT. It returns the names that gained the flag. c must be a fresh shallow copy of a Catalog. The memory that
// it shares with the original is not modified.
func (c *Catalog) addAdvancesSequence(other *Catalog) (changed map[sqltext.Hash]bool) {
	changed = map[sqltext.Hash]bool{}
	c.names = nameTable[nameEffects]{slots: slices.Clone(c.names.slots), values: slices.Clone(c.names.values)}
	c.effects = slices.Clone(c.effects)
	c.usesWithEffects |= other.usesWithEffects
	c.allEffects.Flags |= other.allEffects.Flags
	for _, s := range other.names.slots {
		if s.valueIndex == 0 {
			continue
		}
		e := c.names.getOrAdd(s.name)
		for as := range other.names.get(s.name).usesWithEffects.each {
			effects := c.effects[e.effectsIndex[as]]
			if effects.Flags&AdvancesSequence != 0 {
				continue
			}
			effects.Flags |= AdvancesSequence
			e.usesWithEffects |= as.asSet()
			e.effectsIndex[as] = int32(len(c.effects))
			c.effects = append(c.effects, effects)
			changed[s.name] = true
		}
	}
	return changed
}

// hasCodeThatUses reports whether the source of any function uses one of the names. That function's side effects may change when those of
// the names do.
func (s *rowSnapshot) hasCodeThatUses(names map[sqltext.Hash]bool) bool {
	usesOne := func(b *analyzedBody) bool {
		return slices.ContainsFunc(b.nameUses, func(u nameUse) bool { return names[u.name] })
	}
	return slices.ContainsFunc(s.chunks, func(c *rowChunk) bool { return slices.ContainsFunc(c.bodies, usesOne) })
}
