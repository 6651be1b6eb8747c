package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"fencepost/actors/monitor"
	"fencepost/actors/shard"
	"fencepost/internal/pgerr"
)

// Hint is what an operator can do about a shard, also about one that is served: without its monitor a failover is noticed late, and writes
// wait for a fence each.
func Hint(r *shard.Row) string { return cmp.Or(hintBesidesStandbys(r), standbyHint(r)) }

func hintBesidesStandbys(r *shard.Row) string {
	if h := hostOfHint(r); h != nil {
		return monitorHint(h)
	}
	return strings.TrimSpace(r.View.Hint + " " + sourceHint(r))
}

// hostOfHint returns the first host that refuses its monitor, unless the shard has a hint of its own. It may be nil.
func hostOfHint(r *shard.Row) *shard.HostRow {
	at := slices.IndexFunc(r.Hosts, func(h shard.HostRow) bool { return refusesProbe(&h) || h.Monitor == monitor.Up && h.MonitorCode != "" })
	if at < 0 || r.View.Hint != "" {
		return nil
	}
	return &r.Hosts[at]
}

// findHint reports the hint of SHOW SHARDS. A finding that hides this one must have the hint itself.
func findHint(d shardDiagnosis) {
	if d.hint() == "" {
		return
	}
	f := d.add(Degraded, "needs an operator")
	d.addHint(f)
	h := hostOfHint(d.Row)
	if h == nil {
		return
	}
	f.names = []string{string(h.Host)}
	if trouble, _ := probeTrouble(h); trouble != "" {
		f.Headline += ", because " + trouble
		d.compareHost(f, h)
		d.check.adviseOnSharedLimit(f, limitOfProbe(h))
	}
}

// monitorHint is what to do about a host that refuses the login of its monitor.
func monitorHint(h *shard.HostRow) string {
	if remedy := remedies[h.MonitorCause]; remedy != "" {
		return fmt.Sprintf(remedy, h.Host)
	}
	if limit := limitOfProbe(h); limit != "" {
		return fmt.Sprintf("%s refuses the login for monitoring (%s). %s", h.Host, h.MonitorCode, findWhoUsesUp(limit))
	}
	refusal := fmt.Sprintf("%s refuses the login for monitoring (%s)", h.Host, cmp.Or(h.MonitorErr, h.MonitorCode))
	isFaultOfServer := pgerr.IsAboutHBA(h.MonitorCode, h.MonitorErr) || h.MonitorCode == pgerr.TooManyConnections
	switch {
	case strings.Contains(h.MonitorErr, pgerr.NotSupportedByFencepost):
		return refusal + ": give it another method in the server's pg_hba.conf."
	case isFaultOfServer && (strings.Contains(h.MonitorErr, "no encryption") || strings.Contains(h.MonitorErr, "SSL off")):
		return refusal + ". If the server requires TLS, set server_tls_sslmode to require or stricter. Otherwise: " + pgerr.LoginAdvice(h.MonitorCode, h.MonitorErr)
	case isFaultOfServer:
		return refusal + ". " + pgerr.LoginAdvice(h.MonitorCode, h.MonitorErr)
	case h.HasLoginOfURL && h.MonitorCode == pgerr.InvalidPassword:
		return refusal + ". " + pgerr.URLLoginAdvice
	case h.HasLoginOfURL:
		return refusal + ". Check that the URL's user exists on that server, and may connect to the URL's database. If you correct the URL, start Fencepost again."
	}
	return refusal + ": set monitor_user and monitor_password of the shard."
}

// sourceHint names a source that the shard does not follow; "" if there is none.
func sourceHint(r *shard.Row) string {
	for _, s := range r.Sources {
		switch {
		case s.Failure != "":
			return fmt.Sprintf("Source %s gives no usable answer: %s.", s.Name, s.Failure)
		case s.Ignored != "":
			return fmt.Sprintf("Source %s %s, and is not followed: %s.", s.Name, s.Notice, s.Ignored)
		}
	}
	return ""
}
