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

// ShardOperatorHint returns what an operator should do about a shard, or "". A shard that serves its clients can have a hint too. If its
// monitor cannot log in, for example, a failover is noticed late, and each write waits for a fence.
func ShardOperatorHint(r *shard.Row) string {
	return cmp.Or(primaryOrMonitorHint(r), leftBehindStandbyHint(r))
}

func primaryOrMonitorHint(r *shard.Row) string {
	if h := hostRefusingMonitor(r); h != nil {
		return monitorHint(h)
	}
	return strings.TrimSpace(r.View.Hint + " " + sourceHint(r))
}

// hostRefusingMonitor returns the first host that refuses its monitor's login, or whose monitor is connected but reports an SQLSTATE. It
// returns nil if there is none, or if the shard's view has its own hint.
func hostRefusingMonitor(r *shard.Row) *shard.HostRow {
	at := slices.IndexFunc(r.Hosts, func(h shard.HostRow) bool {
		return refusesMonitorLogin(&h) || h.Monitor == monitor.Up && h.MonitorCode != ""
	})
	if at < 0 || r.View.Hint != "" {
		return nil
	}
	return &r.Hosts[at]
}

// findOperatorHint adds the finding "needs an operator" if a shard has a hint, which is advice about its primary, monitors or sources. SHOW
// SHARDS shows the hint too. Any other finding that hides this one must include the hint itself.
func findOperatorHint(d shardDiagnosis) {
	if d.hint() == "" {
		return
	}
	f := d.addFinding(UrgencyDegraded, "needs an operator")
	d.addHint(f)
	h := hostRefusingMonitor(d.Row)
	if h == nil {
		return
	}
	f.affectedNames = []string{string(h.Host)}
	if trouble, _ := describeProbeFailure(h); trouble != "" {
		f.quoteInHeadline(", because " + trouble)
		d.compareHostLoginWithFleet(f, h)
		d.run.adviseOnSharedLimit(f, limitRefusingMonitor(h))
	}
}

// monitorHint returns the advice for a host that refuses its monitor's login.
func monitorHint(h *shard.HostRow) string {
	if remedy := remedyByProbeFailure[h.MonitorCause]; remedy != "" {
		return fmt.Sprintf(remedy, h.Host)
	}
	if limit := limitRefusingMonitor(h); limit != "" {
		return fmt.Sprintf("%s refuses the login for monitoring (%s). %s", h.Host, h.MonitorCode, connectionUsageAdvice(limit))
	}
	refusal := fmt.Sprintf("%s refuses the login for monitoring (%s)", h.Host, cmp.Or(h.MonitorErr, h.MonitorCode))
	isFaultOfServer := pgerr.IsHBARejection(h.MonitorCode, h.MonitorErr) || h.MonitorCode == pgerr.TooManyConnections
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

// sourceHint returns a sentence about the first source that has failed or whose report the shard ignores, or "" if there is none.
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
