package admin

import (
	"context"
	"slices"
	"time"

	"fencepost/actors/admin/ask"
	"fencepost/cluster/readiness"
)

// readinessOfferVerb asks members what they can serve. Each answers with the rows of its readiness.ServiceOffer.
const readinessOfferVerb = "OFFER"

// ignoreDrainArg is an argument of readinessOfferVerb. It asks a draining member what it could serve if it still accepted logins.
const ignoreDrainArg = "STAYING"

// offerTimeout is how long members have to answer.
const offerTimeout = 2 * time.Second

// readinessOffer returns the primaries and standbys that this process can serve, and the databases that it keeps closed. args are the
// arguments of readinessOfferVerb.
func (c *Console) readinessOffer(args []string) readiness.ServiceOffer {
	isUnfit := c.ops.Draining() || DescribeStuckLoops(c.ops, time.Now()) != ""
	o := readiness.ServiceOffer{Lost: c.ops.Readiness().Lost, IsUnfit: isUnfit}
	sendsClientsAway := c.ops.Draining() && !c.ops.ServesWhileDraining() && !slices.Contains(args, ignoreDrainArg)
	if sendsClientsAway || c.orders.IsSuspended() || c.orders.HasOwnPause("") {
		return o
	}
	for _, ref := range c.ops.Shards() {
		if ref.Availability.HasPrimary {
			o.Primaries = append(o.Primaries, ref.Name)
		}
		if ref.Availability.HasStandby {
			o.Standbys = append(o.Standbys, ref.Name)
		}
	}
	o.Closed = c.orders.PausedDatabases()
	for database := range c.disabledDatabases.Range {
		o.Closed = append(o.Closed, database.(string))
	}
	return o
}

// AskReadinessOffers asks the fleet's members which primaries and standbys they can serve. It returns the offer of each member that has
// answered, this one included, keyed by the member's boot identifier. The call blocks for at most three seconds, and requires a fleet.
func AskReadinessOffers(ctx context.Context, ops ProcessControl) map[string]readiness.ServiceOffer {
	return askOffers(ctx, ops)
}

// AskReadinessOffersIgnoringDrain is like AskReadinessOffers, but a draining member answers as if it were not stopping.
func AskReadinessOffersIgnoringDrain(ctx context.Context, ops ProcessControl) map[string]readiness.ServiceOffer {
	return askOffers(ctx, ops, ignoreDrainArg)
}

func askOffers(ctx context.Context, ops ProcessControl, args ...string) map[string]readiness.ServiceOffer {
	answers, _ := ask.RunOnAllMembers(ctx, ops, offerTimeout, readinessOfferVerb, args...) // After an error there are no answers, so nobody offers anything.
	offers := map[string]readiness.ServiceOffer{}
	for _, a := range answers {
		if a.Err == "" {
			offers[a.Boot.String()] = readiness.DecodeServiceOffer(a.Rows)
		}
	}
	return offers
}
