package role

import (
	"strings"
	"testing"
)

func positionRow(text string) *[PositionColumns][]byte {
	var row [PositionColumns][]byte
	for i, value := range strings.Split(text, "|") {
		if value != "" {
			row[i] = []byte(value)
		}
	}
	return &row
}

func TestParsePosition(t *testing.T) {
	for text, want := range map[string]Position{
		"1/3000148|740:740:|8192|1/3000100|read committed":      {End: 0x1_03000148, Flushed: 0x1_03000100, Xmax: 740, Ended: 740},
		"0/3002018|730:740:730,735|8192|0/3002000|serializable": {End: 0x3002000, Flushed: 0x3002000, Xmax: 740, Ended: 738, Serializable: true},
		"0/3000028|730:740:730|8192|0/3000000|repeatable read":  {End: 0x3000000, Flushed: 0x3000000, Xmax: 740, Ended: 739, RepeatableRead: true},
		"0/3002030|740:740:|8192|0/3002000|read committed":      {End: 0x3002030, Flushed: 0x3002000, Xmax: 740, Ended: 740}, // a record fits
		"0/3002018|740:740:|65536|0/3002000|read committed":     {End: 0x3002018, Flushed: 0x3002000, Xmax: 740, Ended: 740},
		"0/100|740:740:|8192|0/100|serializable:a":              {End: 0x100, Flushed: 0x100, Xmax: 740, Ended: 740, Serializable: true, Synchronous: true},
		"|740:740:|8192|0/1|":                                   {},
		"0/100|740|8192|0/1|":                                   {},
		"0/100|740:740:|0|0/1|":                                 {},
		"0/100|740:740:|8192||":                                 {},
		"0/100|740:x:|8192|0/10|":                               {},
	} {
		if got, err := ParsePosition(positionRow(text)); got != want || (err == nil) != (want != Position{}) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
}

func TestParseReplay(t *testing.T) {
	for text, want := range map[string]Replay{
		"t|0/10|0/20|740:745:|2": {true, 0x10, 0x20, 740, 745, 2}, "t|0/10|||": {InRecovery: true, Replayed: 0x10}, "f|||740|": {Xmin: 740},
		"|0/10|0/20|740|2": {}, "t|10|0/20|740|2": {}, "t|0/10|0/20|740|4294967297": {},
	} {
		if got, err := ParseReplay(positionRow(text)); got != want || (err == nil) != (want != Replay{}) {
			t.Errorf("%s: %+v, %v", text, got, err)
		}
	}
	position, replay := positionRow("FFFFFFFF/FF000148|740:18446744073709551615:|8192|1/3000100|read committed"), positionRow("t|0/10|0/20|740:745:|2")
	if n := testing.AllocsPerRun(10, func() { _, _ = ParsePosition(position); _, _ = ParseReplay(replay) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
