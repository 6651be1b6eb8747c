package web

import (
	"time"

	"fencepost/internal/catalog/catalogcache"
	"fencepost/internal/metrics"
)

// catalogFamilies returns the metrics of the catalog cache. They have no database label, because there may be thousands of databases. SHOW
// CATALOG has the details for each database.
func catalogFamilies(r *catalogcache.Registry) []metrics.Family {
	looks := metrics.Family{Name: "catalog_looks_total", Type: metrics.Counter, Labels: []string{"outcome"},
		Help: "Checks of database catalogs, by result: unchanged, changed or failed. A lost connection counts as failed."}
	looks.Samples = append(append(singleSample(float64(r.UnchangedFetches.Load()), "unchanged"), singleSample(float64(r.ChangedFetches.Load()), "changed")...),
		singleSample(float64(r.FailedFetches.Load()), "failed")...)
	suspects := 0
	for _, s := range r.Statuses(time.Now()) {
		if !s.Standby {
			suspects += len(catalogcache.UserStatefulCodeNames(s.Catalog))
		}
	}
	return []metrics.Family{looks, {
		Name:    "catalog_costly_functions",
		Type:    metrics.Gauge,
		Samples: singleSample(float64(suspects)),
		Help:    "Number of objects that can change session state, such as functions, column defaults and views, summed over all databases. Objects of extensions are not counted. SHOW CATALOG names the objects.",
	}}
}
