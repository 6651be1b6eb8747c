package web

import (
	"time"

	"fencepost/internal/catalog/watch"
	"fencepost/internal/metrics"
)

// catalogFamilies have no label for the database, of which there may be thousands: SHOW CATALOG has those.
func catalogFamilies(r *watch.Registry) []metrics.Family {
	looks := metrics.Family{Name: "catalog_looks_total", Type: metrics.Counter, Labels: []string{"outcome"},
		Help: "Checks of database catalogs, by result: unchanged, changed or failed. A lost connection counts as failed."}
	looks.Samples = append(append(single(float64(r.Unchanged.Load()), "unchanged"), single(float64(r.Changed.Load()), "changed")...),
		single(float64(r.Failed.Load()), "failed")...)
	suspects := 0
	for _, s := range r.Statuses(time.Now()) {
		if !s.Standby {
			suspects += len(watch.Names(s.Catalog))
		}
	}
	return []metrics.Family{looks, {Name: "catalog_costly_functions", Type: metrics.Gauge, Samples: single(float64(suspects)),
		Help: "Number of objects that can change session state, such as functions, column defaults and views, summed over all databases. Objects of extensions are not counted. SHOW CATALOG names the objects."}}
}
