package pools

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// healthRoute is several instances of an application, which take the requests in turn. Each has one connection. A single pool would
// use its newest connection nearly always, and so would miss most members.
type healthRoute [4]sqlPool

func openHealthRoute(c Config) (Pool, error) {
	config, err := pgx.ParseConfig(c.pgxURL())
	if err != nil {
		return nil, err
	}
	never := func(context.Context, stdlib.ShouldPingParams) bool { return false }
	instances := new(healthRoute)
	for i := range instances {
		db := stdlib.OpenDB(*config, stdlib.OptionBeforeConnect(c.beforeConnect), stdlib.OptionShouldPing(never))
		db.SetMaxOpenConns(1)
		db.SetConnMaxLifetime(c.Lifetime)
		instances[i] = sqlPool{db, c}
	}
	return instances, nil
}

func (h *healthRoute) Serve(ctx context.Context, r Request) error { return h[r.N%len(h)].Serve(ctx, r) }

func (h *healthRoute) Close() {
	for _, instance := range h {
		instance.Close()
	}
}
