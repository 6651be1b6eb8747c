package catalog

import "testing"

func TestPreloadedLibraries(t *testing.T) {
	row := [][]byte{[]byte("preloads"), []byte(`a, "B"`), []byte("ignored,"), []byte(`age, "$libdir/plugins/p"`)}
	login := ParseLoginState([][][]byte{row}, RoundTrip{})
	for name, want := range map[string]bool{
		"a": true, "B": true, "$libdir/plugins/age": true, "$libdir/plugins/p": true,
		"": false, "b": false, "ignored": false, "age": false, "$libdir/plugins/a": false,
	} {
		if got := login.HasPreloaded(name); got != want {
			t.Errorf("HasPreloaded(%q) = %v", name, got)
		}
	}
}
