package client

import (
	"fencepost/actors/backend"
	"fencepost/internal/monotime"
	"fencepost/internal/pgerr"
	"fencepost/internal/tracing"
)

// TraceCheckoutWait sends a tracing span for a checkout that was slow or that its client cancelled. After a grant, b is the granted backend
// and refusal is nil.
func (c *Client) TraceCheckoutWait(since monotime.Time, b *backend.Backend, refusal *pgerr.Error) {
	t, now := c.Deps.Tracer, c.Loop.Now()
	cancelled := refusal != nil && refusal.Code == pgerr.QueryCanceled
	isNotable := t != nil && (cancelled || t.Slow(c.Now().Sub(since)))
	if !isNotable || !t.Admits() {
		return
	}
	request := c.Conn.Stashed()
	s := tracing.Span{Parent: tracing.Parent(request), Name: "checkout", Start: since.ToTime(), End: now, Attributes: tracing.Attributes{
		"db.namespace": c.Database, "user.name": c.User, "fencepost.shard": c.Route.Spec.Shard.Name, "fencepost.client": int(c.ID)}}
	if refusal != nil {
		s.Error, s.Attributes["db.response.status_code"] = refusal.Message, refusal.Code
	} else {
		s.Attributes["fencepost.host"] = b.Host()
	}
	t.Send(s)
}
