package admin_test

import (
	"net/http"

	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/admin/web"
	"fencepost/internal/auth"
	"fencepost/soak/rig/try"
)

func init() {
	admin.WebHandler = func(ops admin.ProcessControl, profiles bool) http.Handler {
		secrets := map[string]*auth.Secret{}
		for name, user := range ops.Config().Users {
			secrets[name] = try.Get(auth.ParseSecret(name, user.Password.Reveal()))
		}
		s := web.NewServer(ops, zerolog.Nop())
		s.ClientPolicy = func() *auth.ClientPolicy { return auth.NewClientPolicy(auth.SCRAM, nil, nil, secrets) }
		return s.Handler(profiles)
	}
}
