package backend

import "fencepost/internal/wire"

// reported remembers what a connection's last reports of parameters have led to. A transaction that sets its role or search_path for itself
// brings the same ones each time, and new Params cost allocations.
type reported struct {
	steps []step
	next  int // the one to replace
}

type step struct {
	from, to Told
	body     string
}

const maxSteps, maxStepBytes = 8, 256

// after is what was told behind a ParameterStatus with this body, which is well-formed.
func (r *reported) after(names Names, from Told, body []byte) Told {
	for i := range r.steps {
		if s := &r.steps[i]; s.from == from && s.body == string(body) {
			return s.to
		}
	}
	name, value, _ := wire.ParameterStatus(body)
	to := from
	if i := names.IndexBytes(name); i >= 0 {
		to.Params = from.Params.With(i, string(value))
	} else {
		to.Reports = from.Reports.Reported(names, string(name), string(value))
	}
	switch {
	case len(body) > maxStepBytes:
	case len(r.steps) < maxSteps:
		r.steps = append(r.steps, step{from, to, string(body)})
	default:
		r.steps[r.next], r.next = step{from, to, string(body)}, (r.next+1)%maxSteps
	}
	return to
}
