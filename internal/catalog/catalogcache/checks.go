package catalogcache

import (
	"slices"
	"time"

	"fencepost/internal/catalog"
	"fencepost/internal/monotime"
)

// A connection's guard (package codeguard) says how recent a catalog must be to have all the code that the connection may have run. This
// file finds out whether the latest catalog is that recent. Only a fetch from the connection's own server counts, because standbys replay
// DDL at different times.

// Need says that a connection to Host needs a catalog that has all the code which that server had at the time Since. The zero value of
// Since means that any catalog will do.
type Need struct {
	Host  string
	Since monotime.Time
}

// hostCheck records when the last fetch from a host began that has returned the latest catalog.
type hostCheck struct {
	host  string
	began monotime.Time
}

// CatalogFor returns the latest catalog if it meets the need, however old it is, unless DDL has invalidated it. Otherwise it returns nil.
func (w *Watch) CatalogFor(need Need) *catalog.Catalog {
	v := w.loadState()
	if v.validUntil == 0 {
		return nil
	}
	var completeUntil monotime.Time
	for _, check := range v.checks {
		if need.Since != 0 && check.host == need.Host {
			completeUntil = check.began
		}
	}
	if completeUntil < need.Since && completeUntil == v.fetchBegan {
		completeUntil = completeUntil.Add(w.timeUnchanged(v))
	}
	if completeUntil < need.Since {
		return nil
	}
	return v.latest
}

// IsFetchDueFor is like IsFetchDue, but is also true if the latest catalog does not meet the need.
func (w *Watch) IsFetchDueFor(now monotime.Time, need Need) bool {
	return w.IsFetchDue(now) || w.isCheckDue(now, need)
}

// isCheckDue reports whether the catalog should be compared with the server for the sake of a need. Another session's temporary tables can
// renew the need all the time. So a check waits until the inspections that it would avoid have cost the server about as much.
func (w *Watch) isCheckDue(now monotime.Time, need Need) bool {
	if w == nil || w.CatalogFor(need) != nil {
		return false
	}
	v := w.loadState()
	avoidable := time.Duration(w.inspections.Load())
	return now >= v.mayFetchAt && avoidable > 0 && (avoidable+1)*inspectionCost >= v.checkTime
}

// HiddenStateFoundAt returns when a fetch last found new code that can leave hidden state, or 0. A connection that is older may have run
// that code.
func (w *Watch) HiddenStateFoundAt() monotime.Time { return w.loadState().hiddenStateFoundAt }

// recordCheck records that the fetch of t has returned c. It must be called before c becomes the latest catalog.
func (w *Watch) recordCheck(t FetchPermit, c *catalog.Catalog) {
	var checks []hostCheck
	if c.InstanceID() == w.latest.InstanceID() {
		// Sessions may be reading the old list.
		checks = slices.DeleteFunc(slices.Clone(w.checks), func(check hostCheck) bool { return check.host == t.host })
	}
	checks = append(checks, hostCheck{host: t.host, began: monotime.FromTime(t.began)})
	w.checks = checks
}
