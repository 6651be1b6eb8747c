package hasim

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/catalogs"
	"fencepost/internal/catalog"
)

// readEmptyCatalog stands in for the catalogs' actor, whose goroutines would make a history differ from run to run.
func readEmptyCatalog(ctx actor.Context) {
	if m, isRead := ctx.Message().(*catalogs.ReadRequest); isRead {
		found, cost, err := catalog.Fetch(emptyDatabase{}, m.Ticket.Watch().LatestCatalog(), m.Ticket.FetchOptions())
		m.Ticket.Finish(time.Now(), found, cost, err)
	}
}

type emptyDatabase struct{}

func (emptyDatabase) Query(_ string, row func([][]byte) error) error {
	for _, columns := range catalog.EmptyDatabaseRows() {
		if err := row(columns); err != nil {
			return err
		}
	}
	return nil
}
