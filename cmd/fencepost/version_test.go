package main

import (
	"runtime/debug"
	"testing"
)

func TestVersionCarriesTheCommit(t *testing.T) {
	stamped := func(modified string) *debug.BuildInfo {
		return &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: modified}}}
	}
	for _, c := range []struct {
		version, commit string
		build           *debug.BuildInfo
		want            string
	}{
		{"1.2.3", "$Format", nil, "1.2.3"},
		{"1.2.3", "$Format", stamped("false"), "1.2.3+0123456"},
		{"1.2.3", "", stamped("true"), "1.2.3+0123456.modified"},
		{"1.2.3", "fedcba9876", stamped("true"), "1.2.3+fedcba9"},
		{"1.2.3+deb1", "fedcba9876.modified", nil, "1.2.3+deb1.fedcba9.modified"},
	} {
		if got := withCommit(c.version, c.commit, c.build); got != c.want {
			t.Errorf("%s, want %s", got, c.want)
		}
	}
}
