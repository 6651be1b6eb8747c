package supervisor

import (
	"cmp"
	"fmt"
	"os"

	"fencepost/internal/auth"
	"fencepost/internal/config"
	"fencepost/internal/tracing"
)

// startMonitoring starts the tracer and gives the HTTP server its parts of the process.
func startMonitoring(s *Fencepost, cfg *config.Config) {
	f := &cfg.Fencepost
	host, _ := os.Hostname() // the port alone will do
	name := cmp.Or(s.sockets.fleet.Member, fmt.Sprintf("%s:%d", host, f.ListenPort))
	s.tracer = tracing.Start(tracing.Config{Endpoint: f.TraceEndpoint, Wait: f.TraceWait, Log: s.log,
		Resource: tracing.Attributes{"service.name": "fencepost", "service.version": s.version, "service.instance.id": name}})
	if h := s.sockets.http; h != nil {
		h.Name, h.TLS, h.Tracer = name, &s.clientTLS, s.tracer
		h.ClientPolicy = func() *auth.ClientPolicy { return s.settings.Load().Access }
	}
}
