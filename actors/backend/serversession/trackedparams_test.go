package serversession

import (
	"slices"
	"strings"
	"testing"
)

func TestParamsKeepValuesApart(t *testing.T) {
	names := TrackedParamNames{"client_encoding", "DateStyle", "application_name"}
	for _, v := range [][]string{
		{"UTF8", "ISO, MDY", ""}, {"UTF8", UnknownValue, "a\x01b"}, {UnknownValue, UnknownValue, UnknownValue}, {"", "", ""}, {"?", "=", "=?"},
	} {
		if got := MakeParamValues(v).Values(); !slices.Equal(got, v) {
			t.Errorf("got %q, want %q", got, v)
		}
	}
	a := MakeParamValues([]string{"UTF8", "ISO, MDY", "x"})
	if b := a.WithValue(2, "y").WithValue(2, "x"); a != b {
		t.Error("equal values are not the same Params")
	}
	want := a.WithValue(1, "German").WithValue(2, "")
	if got := strings.Join(names.SetStatements(a, want), ";"); got != "SET DateStyle='German';SET application_name=''" {
		t.Errorf("got %s", got)
	}
	if got := strings.Join(names.SetStatements(a.WithValue(1, UnknownValue), want), ";"); got != "SET application_name=''" {
		t.Errorf("a parameter the server does not report was set: %s", got)
	}
	if got := strings.Join(names.SetStatements(a, a.WithValue(2, `o'b\r`)), ";"); got != `SET application_name= E'o''b\\r'` {
		t.Errorf("quoting: %s", got)
	}
}
