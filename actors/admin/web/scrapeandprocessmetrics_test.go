package web

import (
	"fmt"
	"testing"

	"fencepost/actors/admin/introspect"
	"fencepost/internal/auth/tokens"
)

func TestPasswordCommandOnSeveralShardsHasOneSample(t *testing.T) {
	t.Parallel()
	logins := introspect.AuthStatus{PasswordCommands: []tokens.Status{{User: "app"}, {User: "app", Host: "db"}, {User: "app", Failures: 3}, {User: "app", Failures: 1}}}
	var got string
	for _, f := range loginFamilies(logins) {
		for _, s := range f.Samples {
			if f.Name == "password_command_failures" {
				got += fmt.Sprintf("%q=%v ", s.Labels, s.Value)
			}
		}
	}
	if want := `["app" ""]=3 ["app" "db"]=0 `; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
