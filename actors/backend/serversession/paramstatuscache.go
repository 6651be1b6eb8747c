package serversession

import "fencepost/internal/wire"

// paramChangeCache caches the results of a connection's recent ParameterStatus messages. A transaction that sets its role or search_path
// locally causes the same messages each time, and building new ParamValues costs allocations.
type paramChangeCache struct {
	changes []paramChange
	next    int // the index of the change to replace next
}

// paramChange records the reported parameters before and after a ParameterStatus with this body.
type paramChange struct {
	from, to ReportedParams
	body     string
}

const maxCachedChanges, maxCachedBodyBytes = 8, 256

// apply returns the given parameters, updated by a ParameterStatus with the given body. The body must be well-formed.
func (r *paramChangeCache) apply(names TrackedParamNames, from ReportedParams, body []byte) ReportedParams {
	for i := range r.changes {
		if s := &r.changes[i]; s.from == from && s.body == string(body) {
			return s.to
		}
	}
	name, value, _ := wire.ParameterStatus(body)
	to := from
	if i := names.IndexBytes(name); i >= 0 {
		to.Tracked = from.Tracked.WithValue(i, string(value))
	} else {
		to.Untracked = from.Untracked.WithUntrackedReport(names, string(name), string(value))
	}
	switch {
	case len(body) > maxCachedBodyBytes:
	case len(r.changes) < maxCachedChanges:
		r.changes = append(r.changes, paramChange{from, to, string(body)})
	default:
		r.changes[r.next], r.next = paramChange{from, to, string(body)}, (r.next+1)%maxCachedChanges
	}
	return to
}
