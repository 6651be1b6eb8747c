package kubernetes

import (
	"slices"
	"strings"
	"testing"

	"fencepost/soak/rig/try"
)

func TestWrongOptionsAreRefused(t *testing.T) {
	try.Must(t, DefaultOptions().check())
	for says, edit := range map[string]func(*Options){
		`no step "restart"`:   func(o *Options) { o.Steps = []string{"restart"} },
		"names a step twice":  func(o *Options) { o.Steps = []string{"hosts", "scale", "hosts"} },
		`no kind "DaemonSet"`: func(o *Options) { o.Kinds = []string{"DaemonSet"} },
		"names a kind twice":  func(o *Options) { o.Kinds = []string{"Deployment", "Deployment"} },
		"-kinds is empty":     func(o *Options) { o.Kinds = nil },
		"cannot be combined": func(o *Options) {
			o.LastRelease = true
			o.Binary = "bin/fencepost"
		},
	} {
		o := DefaultOptions()
		edit(&o)
		if err := o.check(); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("the error is %v, want %q", err, says)
		}
	}
}

func TestInstallComesFirstAndOnce(t *testing.T) {
	var got []string
	for _, s := range stagesOf([]string{"move", "install", "force-delete"}) {
		got = append(got, s.name)
	}
	if want := []string{"install", "move", "force-delete", "switchover"}; !slices.Equal(got, want) {
		t.Errorf("the stages are %q, want %q", got, want)
	}
}
