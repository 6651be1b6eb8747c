package wire

import "testing"

func TestRowsLen(t *testing.T) {
	const rows = "D\x00\x00\x00\x06\x00\x00" + "d\x00\x00\x00\x04" + "d\x00\x00\x00\x05Z"
	for name, after := range map[string]string{
		"nothing":                 "",
		"another message":         "C\x00\x00\x00\x05\x00" + rows,
		"a part of a header":      "D\x00\x00\x00",
		"a row that lacks a byte": "D\x00\x00\x00\x06\x00",
		"a length below four":     "D\x00\x00\x00\x03" + rows,
		"a negative length":       "d\xff\xff\xff\xff" + rows,
	} {
		for _, before := range []string{"", rows} {
			if got := LeadingRowsLen([]byte(before + after)); got != len(before) {
				t.Errorf("%d bytes of rows, then %s: got %d", len(before), name, got)
			}
		}
	}
}
