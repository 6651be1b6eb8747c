package role

import (
	"strings"
	"testing"
)

func positionRow(text string) *[PositionColumnCount][]byte {
	var row [PositionColumnCount][]byte
	for i, value := range strings.Split(text, "|") {
		if value != "" {
			row[i] = []byte(value)
		}
	}
	return &row
}

func TestParsePosition(t *testing.T) {
	for text, want := range map[string]PrimaryPosition{
		"1/3000148|740:740:|8192|1/3000100|read committed":      {InsertLSN: 0x1_03000148, FlushLSN: 0x1_03000100, Xmax: 740, EndedTransactions: 740},
		"0/3002018|730:740:730,735|8192|0/3002000|serializable": {InsertLSN: 0x3002000, FlushLSN: 0x3002000, Xmax: 740, EndedTransactions: 738, DefaultsToSerializable: true},
		"0/3000028|730:740:730|8192|0/3000000|repeatable read":  {InsertLSN: 0x3000000, FlushLSN: 0x3000000, Xmax: 740, EndedTransactions: 739, DefaultsToRepeatableRead: true},
		"0/3002030|740:740:|8192|0/3002000|read committed":      {InsertLSN: 0x3002030, FlushLSN: 0x3002000, Xmax: 740, EndedTransactions: 740}, // a record fits
		"0/3002018|740:740:|65536|0/3002000|read committed":     {InsertLSN: 0x3002018, FlushLSN: 0x3002000, Xmax: 740, EndedTransactions: 740},
		"0/100|740:740:|8192|0/100|serializable:a":              {InsertLSN: 0x100, FlushLSN: 0x100, Xmax: 740, EndedTransactions: 740, DefaultsToSerializable: true, HasSyncStandbyNames: true},
		"|740:740:|8192|0/1|":                                   {},
		"0/100|740|8192|0/1|":                                   {},
		"0/100|740:740:|0|0/1|":                                 {},
		"0/100|740:740:|8192||":                                 {},
		"0/100|740:x:|8192|0/10|":                               {},
	} {
		if got, err := ParsePrimaryPosition(positionRow(text)); got != want || (err == nil) != (want != PrimaryPosition{}) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

func TestParseReplay(t *testing.T) {
	for text, want := range map[string]StandbyPosition{
		"t|0/10|0/20|740:745:|2": {true, 0x10, 0x20, 740, 745, 2}, "t|0/10|||": {InRecovery: true, ReplayLSN: 0x10}, "f|||740|": {Xmin: 740},
		"|0/10|0/20|740|2": {}, "t|10|0/20|740|2": {}, "t|0/10|0/20|740|4294967297": {},
	} {
		if got, err := ParseStandbyPosition(positionRow(text)); got != want || (err == nil) != (want != StandbyPosition{}) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	position, replay := positionRow("FFFFFFFF/FF000148|740:18446744073709551615:|8192|1/3000100|read committed"), positionRow("t|0/10|0/20|740:745:|2")
	if n := testing.AllocsPerRun(10, func() { _, _ = ParsePrimaryPosition(position); _, _ = ParseStandbyPosition(replay) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
