package main

import (
	"io"
	"strings"
	"testing"

	"fencepost/internal/auth"
)

// A verifier of other bytes than the password's would lock its user out.
func TestVerifierReadsThePasswordAsGiven(t *testing.T) {
	old, err := auth.NewVerifier("old", "")
	if err != nil {
		t.Fatal(err)
	}
	run := func(input string) (string, error) {
		var out strings.Builder
		c := verifierCommand()
		c.SetArgs([]string{old})
		c.SetIn(strings.NewReader(input))
		c.SetOut(&out)
		c.SetErr(io.Discard)
		err := c.Execute()
		return strings.TrimSpace(out.String()), err
	}
	for input, password := range map[string]string{"\ufeffcaf\xe9\r\n": "caf\xe9", "a\rb\n": "a\rb"} {
		want, _ := auth.NewVerifier(password, old)
		if got, err := run(input); got != want || err != nil {
			t.Errorf("%q: %s, %v; want the verifier of %q", input, got, err, password)
		}
	}
	for input, want := range map[string]string{"\ufeff\ufeffcaf\xe9\n": "U+FEFF", "\xff\xfea\x00\n\x00": "UTF-16"} {
		if _, err := run(input); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want an error that names %s", input, err, want)
		}
	}
}
