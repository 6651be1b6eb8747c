package catalog

import (
	"fmt"
	"hash/maphash"
)

// body is the analysis of a function's source or of a stored expression. It is immutable, and all objects with equal text share it.
type body struct {
	code
	needs  *needs // nil unless the catalog is for reads and a read may run the text
	digest digest
	isLong bool
}

// digest identifies a text together with the way in which it is analysed. The seeds are secret, so nobody can construct a collision.
type digest [2]uint64

var digestSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// analysis is the way in which a text is analysed.
type analysis struct {
	isSource bool
	language string // of a source
	forReads bool
}

func (a analysis) digest(text []byte) (d digest) {
	for i, seed := range digestSeeds {
		d[i] = maphash.Bytes(seed, text) ^ maphash.Comparable(seed, a)
	}
	return d
}

const (
	// longText is the length from which it pays to tell the server that a text is known.
	longText = 512
	// maxOmitted bounds the list of such texts for each section of a query.
	maxOmitted = 1024
)

// bodyReader finds the bodies for the rows of one query.
type bodyReader struct {
	// omitted lists for each section the code whose text the server is to leave out. byVersion has its bodies.
	omitted   map[int][]string
	byVersion map[string]*body

	options   Options
	earlier   map[digest]*body
	seen      map[digest]*body
	languages map[uint32]string
	functions map[uint32]analysis
	bytes     int64
}

func newBodyReader(last *snapshot, selected selection, o Options) *bodyReader {
	br := &bodyReader{omitted: map[int][]string{}, byVersion: map[string]*body{}, options: o, earlier: last.bodies,
		seen: map[digest]*body{}, languages: map[uint32]string{}, functions: map[uint32]analysis{}}
	for _, c := range last.chunks {
		if len(c.bodies) == 0 || !selected.has(c.id) {
			continue
		}
		section := c.id.section()
		for r, b := range c.rows {
			if b != nil && b.isLong && len(br.omitted[section]) < maxOmitted {
				version := codeVersion(r)
				br.omitted[section] = append(br.omitted[section], version)
				br.byVersion[version] = b
			}
		}
	}
	return br
}

// codeVersion identifies the text of a rowCode on one server. codeQuery computes the same. It is safe within an array literal.
func codeVersion(r row) string { return fmt.Sprintf("%d.%d.%d", r.letter(1), r.oid(2), r.oid(3)) }

// take must see every row. It returns the body of a rowCode, and nil for the others. It fails with ErrTooLarge if a text is too long.
func (br *bodyReader) take(r row) (*body, error) {
	switch r.letter(0) {
	case rowLanguage:
		br.languages[r.oid(1)] = r.text(2)
	case rowFunction:
		language := br.languages[r.oid(4)]
		readsMayRunIt := r.letter(5) != 'v' && (language == "sql" || language == "plpgsql")
		br.functions[r.oid(1)] = analysis{isSource: true, language: language, forReads: br.options.ForReads && readsMayRunIt}
		br.bytes += entryBytes(br.functions)
	case rowCode:
		return br.bodyOf(r)
	}
	return nil, nil
}

func (br *bodyReader) bodyOf(r row) (*body, error) {
	if r.at(codeTextColumn) == nil {
		if b := br.byVersion[codeVersion(r)]; b != nil {
			return b, nil
		}
		return nil, ErrTooLarge // The server leaves out no other text.
	}
	text := r.raw(codeTextColumn)
	if int64(len(text)) > br.options.maxTextBytes(r.letter(1)) {
		return nil, ErrTooLarge
	}
	way := analysis{forReads: br.options.ForReads && readsMayRun(r)}
	if r.letter(1) == codeSource {
		way = br.functions[r.oid(2)]
	}
	d := way.digest(text)
	if b := br.seen[d]; b != nil {
		return b, nil
	}
	b := br.earlier[d]
	if b == nil {
		b = way.analyse(text)
		b.digest = d
	}
	br.seen[d] = b
	br.bytes += b.bytes() + entryBytes(br.seen)
	return b, nil
}

func (a analysis) analyse(text []byte) *body {
	b := &body{isLong: len(text) >= longText}
	if a.isSource {
		readSource(&b.code, text, a.language)
	} else {
		readTree(&b.code, text)
	}
	b.compact()
	switch {
	case !a.forReads:
	case a.isSource:
		b.needs = sourceNeeds(text, a.language == "plpgsql").compact()
	default:
		b.needs = treeNeeds(text).compact()
	}
	return b
}
