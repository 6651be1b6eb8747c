package frontend

import (
	"fencepost/actors/backend"
	"fencepost/internal/pgerr"
	"fencepost/internal/tracing"
)

// traceWait sends a span for a checkout that was slow or that its client cancelled. refusal is nil after a grant.
func (c *client) traceWait(since moment, b *backend.Backend, refusal *pgerr.Error) {
	t, now := c.deps.Tracer, c.loop.Now()
	cancelled := refusal != nil && refusal.Code == pgerr.QueryCanceled
	if t == nil || !cancelled && !t.Slow(c.now().Sub(since)) || !t.Admits() {
		return
	}
	request := c.conn.Stashed()
	s := tracing.Span{Parent: tracing.Parent(request), Name: "checkout", Start: c.timeOf(since), End: now, Attributes: tracing.Attributes{
		"db.namespace": c.database, "user.name": c.user, "fencepost.shard": c.route.Spec.Shard.Name, "fencepost.client": int(c.id)}}
	if refusal != nil {
		s.Error, s.Attributes["db.response.status_code"] = refusal.Message, refusal.Code
	} else {
		s.Attributes["fencepost.host"] = b.Host()
	}
	t.Send(s)
}
