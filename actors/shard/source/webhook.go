package source

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"fencepost/actors/shard/election"
)

// ReadWebhook reads the body of a webhook's request, which the caller has bounded, and resolves the name in it.
func ReadWebhook(ctx context.Context, body io.Reader) (election.Notice, error) {
	var posted struct {
		Primary    *string // absent is a mistake, and must not depose the primary
		Generation int64
		Switchover bool
		SystemID   uint64 `json:"system_identifier,string"`
	}
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	if err := d.Decode(&posted); err != nil {
		return election.Notice{}, fmt.Errorf("read the report: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) || posted.Primary == nil || posted.Generation <= 0 {
		return election.Notice{}, errors.New(`the report must be one object with "primary" ("host:port", or "" for none) and a "generation" above 0`)
	}
	a := Answer{Notice: election.Notice{Stance: election.Names, Leader: election.Server{Name: *posted.Primary},
		Generation: uint64(posted.Generation), SystemID: posted.SystemID, Asked: time.Now()}}
	if posted.Switchover {
		a.Stance = election.Leaving
	} else if *posted.Primary == "" {
		a.Stance = election.Vacant
	}
	err := new(book).locate(ctx, &a)
	return a.Notice, err
}
