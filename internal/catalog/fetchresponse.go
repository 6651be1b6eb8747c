package catalog

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// fetchResponse takes the rows of one query as they arrive, and packs them into chunks.
type fetchResponse struct {
	server              serverProcess
	loginSettingsDigest string
	latestWriter        string
	serverTime          time.Duration
	// chunks has one entry for each checksum, sorted by ID. Only the chunks in selected are filled with rows.
	chunks   []*rowChunk
	selected chunkSelection
	// commonRows has the rows that come before the first section. They are nearly the same in every database, so a Catalog does not keep
	// them.
	commonRows rowChunk

	options    FetchOptions
	bodyCache  *bodyCache
	writer     chunkWriter
	section    int // the section to which the next row belongs, or noSection
	chunkBytes int64
	isComplete bool
}

const (
	noSection = -1
	// maxCommonBytes limits the size of commonRows. It is a hundred times their size on PostgreSQL 18.
	maxCommonBytes = 4 << 20
)

func newFetchResponse(last *rowSnapshot, selected chunkSelection, o FetchOptions) *fetchResponse {
	return &fetchResponse{selected: selected, options: o, bodyCache: newBodyCache(last, selected, o), section: noSection}
}

func (a *fetchResponse) runQuery(server Querier, sql string) error {
	if err := server.Query(sql, a.consumeRow); err != nil {
		return fmt.Errorf("%w: %w", ErrFetch, err)
	}
	if a.server.version == 0 || !a.isComplete {
		return fmt.Errorf("%w: the answer lacks rows", ErrFetch)
	}
	for _, c := range a.chunks {
		c.shrinkToFit()
	}
	a.bodyCache = nil
	return nil
}

func (a *fetchResponse) consumeRow(columns [][]byte) error {
	switch r := resultRow(columns); r.firstByte(0) {
	case rowPrologue:
	case rowServerInfo:
		a.server = serverProcess{version: r.oid(1), started: r.text(3)}
		a.loginSettingsDigest = string(r.column(2))
		a.latestWriter = string(r.column(4))
	case rowChecksum:
		a.chunks = append(a.chunks, &rowChunk{id: chunkID(r.oid(1)), checksum: r.text(2)})
		a.chunkBytes += emptyChunkBytes
	case rowSection:
		a.sortChunksOnce()
		a.section = int(r.oid(1))
	case rowEnd:
		a.sortChunksOnce()
		micros, _ := strconv.Atoi(r.text(1))
		a.serverTime = time.Duration(max(micros, 0)) * time.Microsecond
		a.isComplete = true
	default:
		if err := a.storeRow(r); err != nil {
			return err
		}
	}
	if !a.options.allowsBytes(a.chunkBytes+a.bodyCache.bytes) || len(a.commonRows.packedRows) > maxCommonBytes {
		return ErrTooLarge
	}
	return nil
}

func (a *fetchResponse) sortChunksOnce() {
	if a.section == noSection {
		slices.SortFunc(a.chunks, func(x, y *rowChunk) int { return x.compareID(y.id) })
	}
}

func (a *fetchResponse) storeRow(r resultRow) error {
	found, err := a.bodyCache.consumeRow(r)
	if err != nil {
		return err
	}
	if a.section == noSection {
		a.writer.add(&a.commonRows, r, found)
		return nil
	}
	// A row whose chunk has no checksum describes a part of a temporary object, and is dropped.
	if c := findChunk(a.chunks, chunkIDOf(a.section, r.chunkKey())); c != nil {
		before := c.bytes()
		a.writer.add(c, r, found)
		a.chunkBytes += c.bytes() - before
	}
	return nil
}

// highestOIDRange returns the range of OIDs that has the newest objects, unless OIDs have wrapped around.
func (a *fetchResponse) highestOIDRange() (highest uint32) {
	for _, c := range a.chunks {
		highest = max(highest, c.id.oidRange())
	}
	return highest
}
