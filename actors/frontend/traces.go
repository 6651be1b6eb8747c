package frontend

import (
	"fencepost/internal/pgerr"
	"fencepost/internal/tracing"
)

// traceWait sends a span for a checkout that was slow or that its client cancelled. refusal is nil after a grant.
func traceWait(f *Frontend, refusal *pgerr.Error) {
	t, now := f.deps.Tracer, f.loop.Now()
	cancelled := refusal != nil && refusal.Code == pgerr.QueryCanceled
	if t == nil || !cancelled && !t.Slow(f.now().Sub(f.requested)) || !t.Admits() {
		return
	}
	request := f.conn.Stashed()
	s := tracing.Span{Parent: tracing.Parent(request), Name: "checkout", Start: f.timeOf(f.requested), End: now, Attributes: tracing.Attributes{
		"db.namespace": f.database, "user.name": f.user, "fencepost.shard": f.route.Spec.Shard.Name, "fencepost.client": int(f.id)}}
	if refusal != nil {
		s.Error, s.Attributes["db.response.status_code"] = refusal.Message, refusal.Code
	} else {
		s.Attributes["fencepost.host"] = f.backend.Host()
	}
	t.Send(s)
}
