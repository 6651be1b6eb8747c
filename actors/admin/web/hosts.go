package web

import (
	"fencepost/actors/admin"
	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/web/page"
	"fencepost/actors/shard"
	"fencepost/actors/shard/health"
	"fencepost/actors/shard/story"
	"fencepost/internal/role"
)

// hostsInBrief has the role, lag and state of each host. r is nil if the shard's actor is silent.
func hostsInBrief(r *shard.Row) []page.Host {
	if r == nil {
		return nil
	}
	if r.Static {
		return []page.Host{{Address: r.View.Elected, Role: "any", State: "gets all requests"}}
	}
	var hosts []page.Host
	for i := range r.Hosts {
		h := &r.Hosts[i]
		host := page.Host{Address: string(h.Host), Role: admin.HostRole(h)}
		if h.Name != host.Address {
			host.Name = h.Name
		}
		host.State, host.Tone = hostState(r, h)
		if h.Lag.TimeKnown && !admin.IsSilent(h) {
			host.Lag = prose.Duration(h.Lag.Time)
		}
		if h.Lag.Bytes > 0 && !admin.IsSilent(h) {
			host.LagBytes = prose.Bytes(h.Lag.Bytes)
		}
		hosts = append(hosts, host)
	}
	return hosts
}

// hostState says in a few words what a host does for clients. The tone is "" if nothing is wrong with it.
func hostState(r *shard.Row, h *shard.HostRow) (string, story.Tone) {
	switch {
	case admin.IsSilent(h):
		return "does not answer", story.Away
	case h.Elected && r.View.Elected == "":
		return "writes wait", story.Doubted
	case h.Elected && (r.Doubt != "" || r.State != health.Healthy):
		return "being checked", story.Doubted
	case h.Elected:
		return "gets the writes", ""
	case h.Pending:
		return "being checked", ""
	case h.Foreign:
		return "of another cluster", story.Away
	case h.Last.Verdict != role.InRecovery:
		return "gets no writes from Fencepost", story.Doubted
	case admin.LeftBehind(*h):
		return "left behind", story.Doubted
	case admin.FarBehind(h) && h.Reads:
		return "far behind, still available for reads", story.Doubted
	case admin.FarBehind(h):
		return "far behind", story.Doubted
	case h.Reads:
		return "available for reads", ""
	}
	return "gets no reads", story.Doubted
}
