package admin_test

import (
	"net/http"

	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/admin/web"
)

func init() {
	admin.WebHandler = func(ops admin.ProcessControl, profiles bool) http.Handler {
		return web.NewServer(ops, zerolog.Nop()).Handler(profiles)
	}
}
