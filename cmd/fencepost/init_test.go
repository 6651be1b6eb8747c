package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"fencepost/internal/config"
	"fencepost/soak/rig/try"
)

// The production page shows the fleet's file, as the last init command of docs/first-fleet.md writes it.
func TestProductionPageShowsWhatInitWrites(t *testing.T) {
	t.Parallel()
	a := answers{
		hosts: []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, join: []string{"10.0.0.9", "10.0.0.10", "10.0.0.11"},
		user: "app", password: "...", admin: "ops", adminPassword: "...",
		cert: "server.crt", key: "server.key", port: 6432, service: true,
	}
	members, err := a.drafts("prod.toml")
	try.Must(t, err)
	want := regexp.MustCompile(`secret_key = .*`).ReplaceAllString(string(a.text(members[0])), `secret_key = "..."`)

	page, err := os.ReadFile("../../docs/production.md")
	try.Must(t, err)
	if !strings.Contains(string(page), "\n"+want+"```\n") {
		t.Errorf("docs/production.md must show this file:\n%s", want)
	}
}

// make test-deploy compares the Kubernetes manifest with the Helm chart, so the manifest stands for both.
func TestSampleFilesHaveTheRecommendedSettings(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"docs/fencepost.toml", "docs/migrate.md", "packaging/compose/fencepost.toml", "packaging/kubernetes/fencepost.yaml"} {
		sample, err := os.ReadFile("../../" + path)
		try.Must(t, err)
		for line := range strings.Lines(config.RecommendedProcessSettings + config.RecommendedShardSettings) {
			setting := strings.TrimSpace(line)
			if !strings.HasPrefix(setting, "#") && !strings.Contains(string(sample), setting) {
				t.Errorf("%s lacks %s", path, setting)
			}
		}
	}
}
