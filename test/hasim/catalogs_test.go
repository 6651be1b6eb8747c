package hasim

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"fencepost/actors/catalogs"
	"fencepost/internal/catalog"
)

// readEmptyCatalog stands in for the catalogs' actor, whose goroutines would make a history differ from run to run.
func readEmptyCatalog(ctx actor.Context) {
	if m, isRead := ctx.Message().(*catalogs.Read); isRead {
		found, cost, err := catalog.Read(emptyDatabase{}, m.Ticket.Watch().Last(), m.Ticket.Options())
		m.Ticket.Done(time.Now(), found, cost, err)
	}
}

type emptyDatabase struct{}

func (emptyDatabase) Query(_ string, row func([][]byte) error) error {
	for _, columns := range catalog.Empty() {
		if err := row(columns); err != nil {
			return err
		}
	}
	return nil
}
