package catalog

import (
	"math"
	"unsafe"
)

// This file estimates memory. TestBytesMatchTheHeap compares the estimates with the heap.

const (
	emptyCatalogBytes = 1024
	emptyChunkBytes   = 112
	// nameBytes is about what the text of an identifier takes.
	nameBytes = 24
)

// Bytes estimates the memory that the catalog keeps, including what it shares with its predecessor. It is 0 for a nil Catalog.
func (c *Catalog) Bytes() int64 {
	if c == nil {
		return 0
	}
	return c.bytes + int64(len(c.LoginSettings))
}

func (o Options) allow(bytes int64) bool { return o.MaxBytes <= 0 || bytes <= o.MaxBytes }

// maxTextBytes bounds the text of one piece of code. The analysis of a source can take many times its length, because each word
// becomes an entry in a list. A node tree has far fewer words that count.
func (o Options) maxTextBytes(kind byte) int64 {
	switch {
	case o.MaxBytes <= 0:
		return math.MaxInt32
	case kind == codeSource:
		return o.MaxBytes / 16
	}
	return o.MaxBytes / 4
}

func sizeOf[T any]() int64 {
	var value T
	return int64(unsafe.Sizeof(value))
}

func sliceBytes[T any](s []T) int64 { return int64(cap(s)) * sizeOf[T]() }

// entryBytes assumes that a map is 60 % full. It is between 44 % and 88 %.
func entryBytes[K comparable, V any](map[K]V) int64 {
	const control, alignment = 1, 4
	return (control + sizeOf[K]() + max(sizeOf[V](), alignment)) * 5 / 3
}

func mapBytes[K comparable, V any](m map[K]V) int64 { return int64(len(m)) * entryBytes(m) }

func textBytes(texts ...string) (bytes int64) {
	for _, text := range texts {
		bytes += int64(len(text)+7) &^ 7
	}
	return bytes
}

func stringsBytes(texts []string) int64 { return sliceBytes(texts) + textBytes(texts...) }

func (t *table[V]) bytes() int64 { return sliceBytes(t.slots) + sliceBytes(t.values) }

func (l *list[T]) bytes() int64 { return int64(l.length) * sizeOf[T]() }

func (c *chunk) bytes() int64 { return emptyChunkBytes + sliceBytes(c.packed) + sliceBytes(c.bodies) }

func (b *body) bytes() int64 {
	bytes := sizeOf[body]() + sliceBytes(b.uses) + sliceBytes(b.refs)
	bytes += stringsBytes(b.why) + stringsBytes(b.settings) + stringsBytes(b.guesses) + stringsBytes(b.calls)
	for _, r := range b.refs {
		bytes += textBytes(r.first)
	}
	if n := b.needs; n != nil {
		bytes += sizeOf[needs]() + sliceBytes(n.names) + sliceBytes(n.objects) + stringsBytes(n.settings)
	}
	return bytes
}

func (s Suspect) bytes() int64 { return sizeOf[Suspect]() + textBytes(s.Name, s.Why, s.ReachedBy) }

func (g *graph) bytes() int64 {
	bytes := g.vertices.bytes() + g.edges.bytes() + g.roleReaches.bytes() + g.pieces.bytes() + g.names.bytes()
	bytes += g.reaches.all.bytes() + mapBytes(g.reaches.unions) + g.reaches.listBytes
	bytes += int64(g.pieces.length) * nameBytes
	for _, objects := range g.objects {
		bytes += mapBytes(objects)
	}
	return bytes
}

// keptBytes is the size of the catalog as far as it is built.
func (b *builder) keptBytes() int64 {
	c := b.c
	bytes := emptyCatalogBytes + c.snapshot.bytes + b.verdictBytes + c.names.bytes() + sliceBytes(c.reaches)
	bytes += mapBytes(c.functions) + mapBytes(c.builtins) + mapBytes(c.types)
	bytes += mapBytes(c.settable) + int64(len(c.settable))*nameBytes
	if c.choice != nil {
		bytes += c.choice.names.bytes() + mapBytes(c.choice.types) + mapBytes(c.choice.custom)
	}
	return bytes
}

// workingBytes is the size of what is dropped when the catalog is built.
func (b *builder) workingBytes() int64 {
	bytes := b.bytes() + b.expressions.bytes() + b.identifiers.bytes() + sliceBytes(b.links)
	bytes += mapBytes(b.texts) + mapBytes(b.members) + mapBytes(b.relations) + mapBytes(b.types) + mapBytes(b.operators)
	bytes += mapBytes(b.plainRowTypes) + mapBytes(b.sharedCode) + mapBytes(b.identifierIndex)
	bytes += mapBytes(b.functions) + int64(len(b.functions))*sizeOf[function]()
	return bytes + int64(len(b.texts)+len(b.identifierIndex))*nameBytes
}

// fits reports whether the build may go on while it uses some more bytes elsewhere. Once it has returned false, it always does.
func (b *builder) fits(more int64) bool {
	if !b.options.allow(b.keptBytes() + b.workingBytes() + more) {
		b.isTooLarge = true
	}
	return !b.isTooLarge
}

func (g *choiceBuilder) fits() bool {
	bytes := g.nodes.bytes() + g.edges.bytes() + g.names.bytes() + sliceBytes(g.links) + sliceBytes(g.machinery) + mapBytes(g.sharedNeeds)
	for _, objects := range g.objects {
		bytes += mapBytes(objects)
	}
	return g.b.fits(bytes)
}
