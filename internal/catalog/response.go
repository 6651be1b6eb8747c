package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// response takes the rows of one query as they arrive, and packs them into chunks.
type response struct {
	source     serverProcess
	login      string
	serverTime time.Duration
	// chunks has one entry for each checksum, sorted by ID. Only those that are selected have their rows.
	chunks   []*chunk
	selected selection
	// common has the rows that come before the first section. They are much the same in every database, so no Catalog keeps them.
	common chunk

	options    Options
	bodies     *bodyReader
	writer     chunkWriter
	section    int // to which the next row belongs, or noSection
	chunkBytes int64
	isComplete bool
}

const (
	noSection = -1
	// maxCommonBytes is a hundred times what the common rows of PostgreSQL 18 take.
	maxCommonBytes = 4 << 20
)

func newResponse(last *snapshot, selected selection, o Options) *response {
	return &response{selected: selected, options: o, bodies: newBodyReader(last, selected, o), section: noSection}
}

func (a *response) receive(server Connection, sql string) error {
	if err := server.Query(sql, a.take); err != nil {
		return fmt.Errorf("%w: %w", ErrLook, err)
	}
	if a.source.version == 0 || !a.isComplete {
		return fmt.Errorf("%w: the answer lacks rows", ErrLook)
	}
	for _, c := range a.chunks {
		c.trim()
	}
	a.bodies = nil
	return nil
}

func (a *response) take(columns [][]byte) error {
	switch r := row(columns); r.letter(0) {
	case rowPrologue:
	case rowSource:
		a.source = serverProcess{version: r.oid(1), started: r.text(3)}
		a.login = string(r.at(2))
	case rowChecksum:
		a.chunks = append(a.chunks, &chunk{id: chunkID(r.oid(1)), checksum: r.text(2)})
		a.chunkBytes += emptyChunkBytes
	case rowSection:
		a.endChecksums()
		a.section = int(r.oid(1))
	case rowEnd:
		a.endChecksums()
		micros, _ := strconv.Atoi(r.text(1))
		a.serverTime = time.Duration(max(micros, 0)) * time.Microsecond
		a.isComplete = true
	default:
		if err := a.store(r); err != nil {
			return err
		}
	}
	if !a.options.allow(a.chunkBytes+a.bodies.bytes) || len(a.common.packed) > maxCommonBytes {
		return ErrTooLarge
	}
	return nil
}

func (a *response) endChecksums() {
	if a.section == noSection {
		slices.SortFunc(a.chunks, func(x, y *chunk) int { return x.compare(y.id) })
	}
}

func (a *response) store(r row) error {
	found, err := a.bodies.take(r)
	if err != nil {
		return err
	}
	if a.section == noSection {
		a.writer.add(&a.common, r, found)
		return nil
	}
	// A row without a checksum describes a part of a temporary object.
	if c := findChunk(a.chunks, chunkOf(a.section, r.key())); c != nil {
		before := c.bytes()
		a.writer.add(c, r, found)
		a.chunkBytes += c.bytes() - before
	}
	return nil
}

// highestRange returns the range of OIDs that has the newest objects, unless OIDs have wrapped around.
func (a *response) highestRange() (highest uint32) {
	for _, c := range a.chunks {
		highest = max(highest, c.id.oidRange())
	}
	return highest
}
