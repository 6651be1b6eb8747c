package shard

import (
	"os"
	"path/filepath"
	"testing"

	"fencepost/internal/role"
	"fencepost/soak/rig/try"
)

func TestStateReplacesOnlyAStateFile(t *testing.T) {
	floor := role.Floor{SystemID: 7, Timeline: 2}
	for text, isState := range map[string]bool{
		"":                          true,
		`{"system_identifier":"7",`: true,
		"\ufeff{\r\n  \"timeline\": 1,\r\n  \"system_identifier\": \"7\"\r\n}": true,

		"a password\n":                    false,
		"\x30\x82\xff\xfe":                false,
		"system_identifier = \"7\"\n":     false,
		`{"host": "db", "password": "p"}`: false,
	} {
		path := filepath.Join(t.TempDir(), "file")
		try.Must(t, os.WriteFile(path, []byte(text), 0o600))
		_ = writeState(path, &state{floor: floor}) // A refused write must not prepare the way for its retry.
		writeErr := writeState(path, &state{floor: floor})
		after, err := os.ReadFile(path)
		try.Must(t, err)
		wasReplaced := string(after) != text
		if wasReplaced != isState || (writeErr == nil) != isState {
			t.Errorf("%q became %q, with the error %v", text, after, writeErr)
		}
	}
}
