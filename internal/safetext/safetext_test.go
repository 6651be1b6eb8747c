package safetext

import "testing"

func TestWhatIsReplaced(t *testing.T) {
	const text = "ä\x1b\u009b\u202e\u2066\u2028\x7f\x9b表\u200c\n"
	if got := SanitizeLine(text); got != "ä      \ufffd表\u200c " {
		t.Errorf("Line: %q", got)
	}
	if got := string(SanitizeBytes([]byte(text))); got != "ä      \ufffd表\u200c\n" {
		t.Errorf("Bytes: %q", got)
	}
}
