package admin

import (
	"context"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/cluster/readiness"
)

// offerVerb asks members what they can serve. Each answers with the rows of its readiness.Offer.
const offerVerb = "OFFER"

// offerLimit is how long they have for that.
const offerLimit = 2 * time.Second

// offer is what this process can serve.
func (c *Console) offer() (o readiness.Offer) {
	if c.ops.Draining() || c.orders.IsSuspended() || c.orders.IsPaused("") {
		return o
	}
	for _, ref := range c.ops.Shards() {
		if ref.Reach.HasPrimary {
			o.Primaries = append(o.Primaries, ref.Name)
		}
		if ref.Reach.HasStandby {
			o.Standbys = append(o.Standbys, ref.Name)
		}
	}
	o.Closed = c.orders.PausedDatabases()
	for database := range c.disabled.Range {
		o.Closed = append(o.Closed, database.(string))
	}
	return o
}

// AskOffers returns the offer of each member that has answered, this one included, by its boot identifier. For a member of 0.4.0,
// which knows no offers, it calls infer. It blocks for three seconds at most, and needs a fleet.
func AskOffers(ctx context.Context, ops Operations, infer func(boot string) readiness.Offer) map[string]readiness.Offer {
	answers, _ := ask.Members(ctx, ops, offerLimit, offerVerb) // After an error there are no answers, so nobody offers anything.
	offers := map[string]readiness.Offer{}
	for _, a := range answers {
		boot := a.Boot.String()
		switch a.Err {
		case "":
			offers[boot] = readiness.ReadOffer(a.Rows)
		case orders.ErrUnknownOperation.Message:
			offers[boot] = infer(boot)
		}
	}
	return offers
}
