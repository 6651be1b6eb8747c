package catalog

import (
	"math"
	"unsafe"
)

// This file estimates memory. TestBytesMatchTheHeap compares the estimates with the heap.

const (
	emptyCatalogBytes = 1024
	emptyChunkBytes   = 112
	// nameBytes is the approximate size of an identifier's text.
	nameBytes = 24
)

// MemoryBytes estimates the memory that the catalog keeps, including what it shares with its predecessor. It is 0 for a nil Catalog.
func (c *Catalog) MemoryBytes() int64 {
	if c == nil {
		return 0
	}
	return c.bytes + int64(len(c.LoginSettingsDigest))
}

func (o FetchOptions) allowsBytes(bytes int64) bool { return o.MaxBytes <= 0 || bytes <= o.MaxBytes }

// maxTextBytes returns the maximum length of one piece of code of the given kind. The analysis of a function's source can take many times
// the source's length, because each word becomes an entry in a list. A node tree may be longer, because far fewer of its words become
// entries.
func (o FetchOptions) maxTextBytes(kind byte) int64 {
	switch {
	case o.MaxBytes <= 0:
		return math.MaxInt32
	case kind == codeFunctionSource:
		return o.MaxBytes / 16
	}
	return o.MaxBytes / 4
}

func sizeOf[T any]() int64 {
	var value T
	return int64(unsafe.Sizeof(value))
}

func sliceBytes[T any](s []T) int64 { return int64(cap(s)) * sizeOf[T]() }

// mapEntryBytes estimates the memory for one entry of a map. It assumes that the map is 60 % full, where the true figure is between 44 %
// and 88 %.
func mapEntryBytes[K comparable, V any](map[K]V) int64 {
	const control, alignment = 1, 4
	return (control + sizeOf[K]() + max(sizeOf[V](), alignment)) * 5 / 3
}

func mapBytes[K comparable, V any](m map[K]V) int64 { return int64(len(m)) * mapEntryBytes(m) }

func textBytes(texts ...string) (bytes int64) {
	for _, text := range texts {
		bytes += int64(len(text)+7) &^ 7
	}
	return bytes
}

func stringsBytes(texts []string) int64 { return sliceBytes(texts) + textBytes(texts...) }

func (t *nameTable[V]) bytes() int64 { return sliceBytes(t.slots) + sliceBytes(t.values) }

func (l *pagedList[T]) bytes() int64 { return int64(l.length) * sizeOf[T]() }

func (c *rowChunk) bytes() int64 {
	return emptyChunkBytes + sliceBytes(c.packedRows) + sliceBytes(c.bodies)
}

func (b *analyzedBody) bytes() int64 {
	bytes := sizeOf[analyzedBody]() + sliceBytes(b.nameUses) + sliceBytes(b.objectRefs)
	bytes += stringsBytes(b.reasons) + stringsBytes(b.changedSettings) + stringsBytes(b.guessedSettings) + stringsBytes(b.userCalls)
	bytes += stringsBytes(b.settingsRead) + stringsBytes(b.settingsTested) + stringsBytes(b.settingsCreated)
	for _, r := range b.objectRefs {
		bytes += textBytes(r.firstTextArg)
	}
	if n := b.standbyDeps; n != nil {
		bytes += sizeOf[standbyDeps]() + sliceBytes(n.names) + sliceBytes(n.objects) + stringsBytes(n.settingsRead)
	}
	return bytes
}

func (s StatefulCode) bytes() int64 {
	return sizeOf[StatefulCode]() + textBytes(s.Name, s.Reason, s.IndirectCallers)
}

func (g *callGraph) bytes() int64 {
	bytes := g.vertices.bytes() + g.edges.bytes() + g.effectsByUse.bytes() + g.labeled.bytes() + g.names.bytes()
	bytes += g.interned.all.bytes() + mapBytes(g.interned.unions) + g.interned.listBytes
	bytes += int64(g.labeled.length) * nameBytes
	for _, objects := range g.objects {
		bytes += mapBytes(objects)
	}
	return bytes
}

// keptBytes estimates the size of the parts of the catalog that have been built so far.
func (b *graphBuilder) keptBytes() int64 {
	c := b.c
	bytes := emptyCatalogBytes + c.snapshot.bytes + b.resultBytes + c.names.bytes() + sliceBytes(c.effects) + sliceBytes(c.customSettingsRead)
	bytes += mapBytes(c.functionEffects) + mapBytes(c.builtinEffects) + mapBytes(c.typeEffects)
	bytes += mapBytes(c.userSettable) + int64(len(c.userSettable))*nameBytes
	if c.standbySafety != nil {
		bytes += c.standbySafety.names.bytes() + mapBytes(c.standbySafety.typeReasons) + mapBytes(c.standbySafety.customSettingsByName)
	}
	return bytes
}

// workingBytes estimates the builder's temporary memory, which is freed once the catalog is built.
func (b *graphBuilder) workingBytes() int64 {
	bytes := b.bytes() + b.expressions.bytes() + b.identifiers.bytes() + sliceBytes(b.pendingLinks)
	bytes += mapBytes(b.namesByOID) + mapBytes(b.extensionByFunction) + mapBytes(b.relations) + mapBytes(b.types) + mapBytes(b.functionByOperator)
	bytes += mapBytes(b.plainRowTypes) + mapBytes(b.sharedCode) + mapBytes(b.identifierIndex)
	bytes += mapBytes(b.functions) + int64(len(b.functions))*sizeOf[functionInfo]()
	return bytes + int64(len(b.namesByOID)+len(b.identifierIndex))*nameBytes
}

// fitsMemoryLimit reports whether the build is within FetchOptions.MaxBytes. The argument is the number of bytes that the caller uses in
// addition to the builder's own. After the first false result, every result is false.
func (b *graphBuilder) fitsMemoryLimit(more int64) bool {
	if !b.options.allowsBytes(b.keptBytes() + b.workingBytes() + more) {
		b.isTooLarge = true
	}
	return !b.isTooLarge
}

func (g *standbySafetyBuilder) fitsMemoryLimit() bool {
	bytes := g.nodes.bytes() + g.edges.bytes() + g.names.bytes() + sliceBytes(g.pendingLinks) + sliceBytes(g.castsAndOpClasses) + mapBytes(g.nodeByDeps)
	for _, objects := range g.objects {
		bytes += mapBytes(objects)
	}
	return g.b.fitsMemoryLimit(bytes)
}
