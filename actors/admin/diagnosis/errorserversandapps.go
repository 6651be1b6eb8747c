package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/admin/introspect"
)

// addErrorOrigins adds a fact that names the servers on which a series of errors occurred, and the applications that received them.
func (f *Finding) addErrorOrigins(series *errorSeries, s *introspect.Snapshot) {
	var applications, hosts []string
	for i := range series.entries {
		e := &series.entries[i]
		if e.Application != "" {
			applications = append(applications, fmt.Sprintf("%.63q", e.Application))
		}
		if e.Host != "" {
			hosts = append(hosts, e.Host)
		}
	}
	hosts = sortedUnique(hosts)
	for i, host := range hosts {
		switch on := serverTraitsOf(s, host); {
		case on.isPrimary:
			hosts[i] = "the primary " + host
		case on.isStandby:
			hosts[i] = "the standby " + host
		}
	}
	switch {
	case len(applications) > 0:
		f.addFact("It happened on %s, to clients with the application name %s.", listNames(hosts), listNames(sortedUnique(applications)))
	case len(hosts) > 0:
		f.addFact("It happened on %s.", listNames(hosts))
	}
}

// sortedUnique sorts names and removes duplicates. It modifies the slice in place.
func sortedUnique(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
