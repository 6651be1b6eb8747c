package catalog

import (
	"errors"
	"fmt"
	"runtime"
	"testing"

	"fencepost/test/kit/fakecatalog"
)

// tenantRows are those of schemas with one function and 20 tables each. Every table has a serial key and a trigger.
func tenantRows(tenants int) fakecatalog.Rows {
	const schemas, functions, relations, types, codes = 0, 1, 2, 3, 4
	rows := fakecatalog.Rows{"F|180000|0", "L|99|plpgsql", "B|1574|nextval|nextval_oid"}
	var sections [codes + 1][]string
	hasChecksum := map[chunkID]bool{}
	add := func(section int, kind string, oid uint32, format string, args ...any) {
		if id := chunkIDOf(section, oid); !hasChecksum[id] {
			hasChecksum[id] = true
			rows = append(rows, fmt.Sprintf("H|%d|12345678901234567890", id))
		}
		sections[section] = append(sections[section], fmt.Sprintf("%s|%d|", kind, oid)+fmt.Sprintf(format, args...))
	}
	for tenant := range uint32(tenants) {
		schema := firstUserOID + 250*tenant
		function := schema + 1
		add(schemas, "N", schema, "tenant%d", tenant)
		add(functions, "P", function, "audit|%d|99|v|f|2279", schema)
		add(functions, "X|f", function, "7|%d|||BEGIN INSERT INTO tenant%d.table0 (a) VALUES (new.id); EXECUTE new.b; RETURN new; END", function, tenant)
		for i := range uint32(20) {
			table := schema + 3 + 12*i
			add(relations, "R", table-1, "table%d_id_seq|%d|S|f|0|f", i, schema)
			add(relations, "R", table, "table%d|%d|r|f|%d|f", i, schema, table+2)
			add(types, "T", table+1, "_table%d|%d|%d|0", i, schema, table+2)
			add(codes, "X|d", table+3, "7|%d|||{FUNCEXPR :funcid 1574}", table)
			add(codes, "X|t", table+4, "7|%d|29 %d|audit|", table, function)
		}
	}
	for i, section := range sections {
		rows = append(rows, fmt.Sprint("C|", i))
		rows = append(rows, section...)
	}
	return append(rows, "Z|0")
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // The first one leaves what is in a sync.Pool.
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// The limit is the share of these tenants in 64 MiB for 5,000.
func TestBytesMatchTheHeap(t *testing.T) {
	const tenants = 250
	const limit = 64 << 20 * tenants / 5000
	rows := tenantRows(tenants)
	for _, forReads := range []bool{false, true} {
		before := liveHeap()
		c, _, err := Fetch(rows, nil, FetchOptions{ForStandbyReads: forReads, MaxBytes: limit})
		if err != nil {
			t.Fatal(err)
		}
		heap := liveHeap() - before
		if c.MemoryBytes() < heap*4/5 || c.MemoryBytes() > heap*5/4 || heap > limit/2 {
			t.Errorf("for reads %v: estimated %d bytes, and the heap has grown by %d", forReads, c.MemoryBytes(), heap)
		}
		if got := c.IndirectEffectsOf([]byte("DELETE FROM table7")); got.Flags&RunsOpaqueCode == 0 {
			t.Errorf("the trigger is not seen: %v", got)
		}
	}
	runtime.KeepAlive(rows)
}

// counted is a Querier that counts the rows which it has delivered.
type counted struct {
	Querier
	rows int
}

func (c *counted) Query(sql string, take func([][]byte) error) error {
	return c.Querier.Query(sql, func(columns [][]byte) error {
		c.rows++
		return take(columns)
	})
}

func TestReadStopsAtMaxBytes(t *testing.T) {
	rows := tenantRows(50)
	whole, _, err := Fetch(rows, nil, FetchOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		when     string
		maxBytes int64
		maxRows  int
	}{{"before any query", 1, 0}, {"while rows arrive", whole.MemoryBytes() / 4, len(rows) / 2}, {"while building", whole.MemoryBytes() * 3 / 2, len(rows)}} {
		server := counted{Querier: rows}
		c, _, err := Fetch(&server, nil, FetchOptions{MaxBytes: test.maxBytes})
		if c != nil || !errors.Is(err, ErrTooLarge) || server.rows > test.maxRows {
			t.Errorf("%s: %v after %d of %d rows", test.when, err, server.rows, len(rows))
		}
	}
}
