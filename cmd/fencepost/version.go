package main

import (
	"runtime/debug"
	"strings"
)

// commit is set by the linker flag that scripts/commit.sh prints (-X main.commit=…), since Go does not stamp a build in every kind of work
// tree. git archive fills it in as well (see .gitattributes).
var commit = "$Format:%H$"

func init() {
	build, _ := debug.ReadBuildInfo()
	version = withCommit(version, commit, build)
}

// withCommit appends the commit as Semantic Versioning's build metadata: 1.2.3+0a1b2c3, or 1.2.3+0a1b2c3.modified if the work tree had changes.
// Where no commit is known the version stays as it is. build may be nil.
func withCommit(version, commit string, build *debug.BuildInfo) string {
	id, modified := strings.CutSuffix(commit, ".modified")
	if id == "" || id[0] == '$' {
		id = ""
		for _, s := range buildSettings(build) {
			if s.Key == "vcs.revision" {
				id = s.Value
			}
			modified = modified || s.Key == "vcs.modified" && s.Value == "true"
		}
	}
	if id == "" {
		return version
	}
	id = id[:min(len(id), 7)]
	if modified {
		id += ".modified"
	}
	if strings.Contains(version, "+") {
		return version + "." + id
	}
	return version + "+" + id
}

func buildSettings(build *debug.BuildInfo) []debug.BuildSetting {
	if build == nil {
		return nil
	}
	return build.Settings
}
