package backend

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"fencepost/internal/ownsql"
	"fencepost/internal/role"
	"fencepost/internal/sideconn"
)

// identify asks a server that has just been logged in to who it is, and returns which query it understood. The question
// whether it is Aurora travels with the query for PostgreSQL, so that one round trip is enough where it is not: whether
// Aurora answers that query, and how it fails, need not be known. dedicated is Target.Dedicated.
func identify(ctx context.Context, c *pgconn.PgConn, dedicated bool) (*Proof, string, error) {
	prologue := ownsql.Prologue
	if dedicated {
		prologue += ownsql.SessionSetupQuery(c.PID(), ownsql.Setting{Name: "role", Value: "none"}) + ";"
	}
	query, asked := role.IdentityQuery, time.Now()
	results, err := c.Exec(ctx, prologue+role.DetectAuroraQuery+";"+query).ReadAll()
	ask := func(other string) {
		query, asked = other, time.Now()
		results, err = c.Exec(ctx, prologue+query).ReadAll()
	}
	if slices.ContainsFunc(results, isTrue) { // only DetectAuroraQuery has a result of one boolean
		ask(role.AuroraIdentityQuery)
	}
	var said *pgconn.PgError
	if errors.As(err, &said) && role.IsAuroraDetectionDenied(said.Code, said.Message) {
		ask(query)
	}
	for errors.As(err, &said) {
		simpler := role.FallbackQuery(query, said.Code, said.Message)
		if simpler == "" {
			break
		}
		ask(simpler)
	}
	answered := time.Now()
	if err != nil {
		return nil, "", &IdentityError{sideconn.WithGrantHint(err, prologue+query)}
	}
	if len(results) == 0 || len(results[len(results)-1].Rows) != 1 {
		return nil, "", &IdentityError{errNotOneRow}
	}
	id, err := role.ParseIdentity(results[len(results)-1].Rows[0])
	if err != nil {
		return nil, "", err
	}
	return &Proof{Identity: id, Asked: asked, Answered: answered}, query, nil
}

// IdentityError says that the login succeeded, and the identity query behind it failed.
type IdentityError struct{ Err error }

func (e *IdentityError) Error() string { return "identity: " + e.Err.Error() }
func (e *IdentityError) Unwrap() error { return e.Err }

var errNotOneRow = errors.New("the answer is not one row")

// isTrue reports whether r is one true boolean.
func isTrue(r *pgconn.Result) bool {
	return r.Err == nil && len(r.Rows) == 1 && len(r.Rows[0]) == 1 && string(r.Rows[0][0]) == "t"
}
