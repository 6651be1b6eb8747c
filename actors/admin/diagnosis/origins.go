package diagnosis

import (
	"fmt"
	"slices"

	"fencepost/actors/admin/survey"
)

// tellOrigins names the applications and the servers of a series of errors.
func (f *Finding) tellOrigins(series *errorSeries, s *survey.Survey) {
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
	hosts = distinct(hosts)
	for i, host := range hosts {
		switch on := findServer(s, host); {
		case on.isPrimary:
			hosts[i] = "the primary " + host
		case on.isStandby:
			hosts[i] = "the standby " + host
		}
	}
	switch {
	case len(applications) > 0:
		f.fact("It happened on %s, to clients with the application name %s.", listNames(hosts), listNames(distinct(applications)))
	case len(hosts) > 0:
		f.fact("It happened on %s.", listNames(hosts))
	}
}

// distinct sorts its argument.
func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}
