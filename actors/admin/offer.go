package admin

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/orders"
	"fencepost/cluster/readiness"
)

// offerVerb asks members what they can serve. Each answers with the rows of its readiness.Offer.
const offerVerb = "OFFER"

// asIfStaying is an argument of offerVerb. It asks a stopping member what it would serve if it took logins.
const asIfStaying = "STAYING"

// offerLimit is how long members have to answer.
const offerLimit = 2 * time.Second

// offer is what this process can serve.
func (c *Console) offer(args []string) readiness.Offer {
	isUnfit := c.ops.Draining() || StuckLoops(c.ops, time.Now()) != ""
	o := readiness.Offer{Lost: c.ops.Readiness().Lost, IsUnfit: isUnfit}
	sendsClientsAway := c.ops.Draining() && !c.ops.ServesAlone() && !slices.Contains(args, asIfStaying)
	if sendsClientsAway || c.orders.IsSuspended() || c.orders.IsPaused("") {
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
	return askOffers(ctx, ops, infer)
}

// AskOffersOfStayingMembers is like AskOffers, but a stopping member answers as if it stayed. One of 0.4.0 offers nothing.
func AskOffersOfStayingMembers(ctx context.Context, ops Operations) map[string]readiness.Offer {
	return askOffers(ctx, ops, func(string) readiness.Offer { return readiness.Offer{} }, asIfStaying)
}

func askOffers(ctx context.Context, ops Operations, infer func(boot string) readiness.Offer, args ...string) map[string]readiness.Offer {
	answers, _ := ask.Members(ctx, ops, offerLimit, offerVerb, args...) // After an error there are no answers, so nobody offers anything.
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
