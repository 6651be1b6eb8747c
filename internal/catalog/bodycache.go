package catalog

import (
	"fmt"
	"hash/maphash"
)

// analyzedBody is the analysis of a function's source or of a stored expression. It is immutable, and all objects with the same text and
// analysisMode share it.
type analyzedBody struct {
	bodyAnalysis
	standbyDeps *standbyDeps // nil unless the catalog was fetched with ForStandbyReads and a read may run the text
	digest      bodyDigest
	isLong      bool
}

// bodyDigest identifies a text together with the way in which it is analysed. The seeds are secret, so nobody can construct a collision.
type bodyDigest [2]uint64

var digestSeeds = [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}

// analysisMode says how a piece of code from the catalog is analysed: as a function's source in some language or as a stored expression,
// and whether for reads on standbys.
type analysisMode struct {
	isSource         bool
	language         string // set only if isSource is true
	forStandbySafety bool
}

func (a analysisMode) digest(text []byte) (d bodyDigest) {
	for i, seed := range digestSeeds {
		d[i] = maphash.Bytes(seed, text) ^ maphash.Comparable(seed, a)
	}
	return d
}

const (
	// longTextBytes is the length from which it is worth asking the server not to send a text that has already been analysed.
	longTextBytes = 512
	// maxOmittedTexts limits how many texts a query asks the server to omit, for each catalogSection.
	maxOmittedTexts = 1024
)

// bodyCache provides the analysis of each function source and stored expression (a row of the kind rowCode) that one catalog query returns.
// It analyses each distinct text once, and reuses the analyses of the previous catalog snapshot.
type bodyCache struct {
	// omittedVersions lists, for each section, the codeVersion of each text that the server is asked to omit. byVersion has the analyses of
	// these texts.
	omittedVersions map[int][]string
	byVersion       map[string]*analyzedBody

	options        FetchOptions
	previousBodies map[bodyDigest]*analyzedBody
	currentBodies  map[bodyDigest]*analyzedBody
	languages      map[uint32]string
	modeByFunction map[uint32]analysisMode
	bytes          int64
}

func newBodyCache(last *rowSnapshot, selected chunkSelection, o FetchOptions) *bodyCache {
	br := &bodyCache{omittedVersions: map[int][]string{}, byVersion: map[string]*analyzedBody{}, options: o, previousBodies: last.bodies,
		currentBodies: map[bodyDigest]*analyzedBody{}, languages: map[uint32]string{}, modeByFunction: map[uint32]analysisMode{}}
	for _, c := range last.chunks {
		if len(c.bodies) == 0 || !selected.has(c.id) {
			continue
		}
		section := c.id.section()
		for r, b := range c.rows {
			if b != nil && b.isLong && len(br.omittedVersions[section]) < maxOmittedTexts {
				version := codeVersion(r)
				br.omittedVersions[section] = append(br.omittedVersions[section], version)
				br.byVersion[version] = b
			}
		}
	}
	return br
}

// codeVersion identifies a function source or stored expression (a row of the kind rowCode) on one server, by its kind, OID and xmin. The
// SQL of codeQuery computes the same string. The result needs no quoting inside an array literal.
func codeVersion(r resultRow) string {
	return fmt.Sprintf("%d.%d.%d", r.firstByte(1), r.oid(2), r.oid(3))
}

// consumeRow must be called for every row of the catalog query. It returns the analysis of a row with a function source or stored
// expression (rowCode), and nil for any other row. It fails with ErrTooLarge if the text of the code is too long.
func (br *bodyCache) consumeRow(r resultRow) (*analyzedBody, error) {
	switch r.firstByte(0) {
	case rowLanguage:
		br.languages[r.oid(1)] = r.text(2)
	case rowFunction:
		language := br.languages[r.oid(4)]
		readsMayRunIt := r.firstByte(5) != 'v' && (language == "sql" || language == "plpgsql")
		br.modeByFunction[r.oid(1)] = analysisMode{isSource: true, language: language, forStandbySafety: br.options.ForStandbyReads && readsMayRunIt}
		br.bytes += mapEntryBytes(br.modeByFunction)
	case rowCode:
		return br.bodyOf(r)
	}
	return nil, nil
}

func (br *bodyCache) bodyOf(r resultRow) (*analyzedBody, error) {
	if r.column(codeTextColumn) == nil {
		if b := br.byVersion[codeVersion(r)]; b != nil {
			return b, nil
		}
		return nil, ErrTooLarge // The server omits a text only if we asked it to, or if the text is too long.
	}
	text := r.unescaped(codeTextColumn)
	if int64(len(text)) > br.options.maxTextBytes(r.firstByte(1)) {
		return nil, ErrTooLarge
	}
	way := analysisMode{forStandbySafety: br.options.ForStandbyReads && selectMayRunCode(r)}
	if r.firstByte(1) == codeFunctionSource {
		way = br.modeByFunction[r.oid(2)]
	}
	d := way.digest(text)
	if b := br.currentBodies[d]; b != nil {
		return b, nil
	}
	b := br.previousBodies[d]
	if b == nil {
		b = way.analyse(text)
		b.digest = d
	}
	br.currentBodies[d] = b
	br.bytes += b.bytes() + mapEntryBytes(br.currentBodies)
	return b, nil
}

func (a analysisMode) analyse(text []byte) *analyzedBody {
	b := &analyzedBody{isLong: len(text) >= longTextBytes}
	if a.isSource {
		analyzeFunctionSource(&b.bodyAnalysis, text, a.language)
	} else {
		analyzeNodeTree(&b.bodyAnalysis, text)
	}
	b.compact()
	switch {
	case !a.forStandbySafety:
	case a.isSource:
		b.standbyDeps = standbyDepsOfSource(text, a.language == "plpgsql").compact()
	default:
		b.standbyDeps = standbyDepsOfNodeTree(text).compact()
	}
	return b
}
