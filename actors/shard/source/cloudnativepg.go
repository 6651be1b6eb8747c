package source

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"fencepost/actors/shard/election"
	"fencepost/internal/config"
)

// cloudNativePG reads the status of a Cluster, which the operator and the instances change in this order:
//
//	switchover  targetPrimary = b; a stops; b is promoted; currentPrimary = b; b ends all sessions
//	failover    phase "Failing over"; targetPrimary = "pending"; targetPrimary = b; b is promoted; currentPrimary = b; b ends all sessions
//
// In either, targetPrimary may return to a for a while: see changeTracker.
type cloudNativePG struct {
	config.Source
	printed printedToken
	changes changeTracker
	planned election.Notice // the switchover that is under way; zero: none
	settled time.Time       // when writes resume after it; zero: it has not ended
}

// sessionsEnd is how long a new primary is given to end all sessions, which it does right after it has set currentPrimary.
const sessionsEnd = 300 * time.Millisecond

type containerPort struct {
	Name          string
	ContainerPort int
}

// replicaSpec makes a Cluster follow another one.
type replicaSpec struct {
	Enabled       *bool
	Self, Primary string
}

func (r *replicaSpec) follows(name string) bool {
	if r != nil && r.Enabled != nil {
		return *r.Enabled
	}
	return r != nil && cmp.Or(r.Self, name) != r.Primary
}

// shutdownSpec says how the instances of a Cluster stop when their pods are deleted. Both times are in seconds.
type shutdownSpec struct {
	SmartShutdownTimeout *int
	StopDelay            int
}

// The defaults are those of CloudNativePG's api/v1/cluster_funcs.go.
const (
	defaultSmartShutdown = 180
	defaultStopDelay     = 1800
	advisedSmartShutdown = 5
)

// advice warns of a long smart shutdown, in which the primary refuses new connections and no standby is promoted yet.
func (s shutdownSpec) advice() string {
	seconds := defaultSmartShutdown
	if s.SmartShutdownTimeout != nil {
		seconds = *s.SmartShutdownTimeout
	}
	isSkipped := seconds >= cmp.Or(s.StopDelay, defaultStopDelay) // The instance then goes straight to a fast shutdown.
	if isSkipped || seconds <= advisedSmartShutdown {
		return ""
	}
	return fmt.Sprintf("the Cluster's smartShutdownTimeout is %d. When the primary's pod is deleted, a session that bypasses Fencepost "+
		"can stop writes for that many seconds. Set spec.smartShutdownTimeout to %d", seconds, advisedSmartShutdown)
}

func (c *cloudNativePG) watch(ctx context.Context, _ int, report Report) error {
	clusters := selection{group: "/apis/postgresql.cnpg.io/v1", resource: "clusters", fields: "metadata.name=" + c.Path}
	return withKube(c.Source, &c.printed, func(k kube) error {
		return k.follow(ctx, clusters, podsWith("cnpg.io/podRole=instance,cnpg.io/cluster="+c.Path), func(state, pods *listing) (time.Time, error) {
			cluster := state.find(c.Path)
			if cluster == nil {
				return time.Time{}, fmt.Errorf("namespace %s has no Cluster %s", k.namespace, c.Path)
			}
			a := c.answer(cluster, pods, state.asked)
			a.Generation, a.Asked = state.revision(), state.asked
			a.SystemID, _ = strconv.ParseUint(cluster.Status.SystemID, 10, 64)
			_, err := report(a)
			return c.settled, err
		})
	})
}

func (c *cloudNativePG) answer(cluster *kubeObject, pods *listing, asked time.Time) (a Answer) {
	var fences []string
	_ = json.Unmarshal([]byte(cluster.Metadata.Annotations["cnpg.io/fencedInstances"]), &fences) // the instances ignore a wrong one too
	fenced := func(name string) bool { return slices.Contains(fences, name) || slices.Contains(fences, "*") }
	servers := map[string]election.Server{}
	for _, pod := range pods.Items {
		m := member(instanceAddr(&pod), "")
		switch {
		case pod.Status.PodIP == "":
			continue
		case fenced(pod.Metadata.Name):
			m.NoReads = "fenced"
		case pod.Metadata.DeletionTimestamp != "":
			m.NoReads = "terminating"
		}
		a.Members, servers[pod.Metadata.Name] = append(a.Members, m), m.Server
	}
	status := cluster.Status.clusterStatus
	current, target := servers[status.CurrentPrimary], servers[status.TargetPrimary]
	change := c.changes.observe(status)
	hasSuccessor := status.TargetPrimary != status.CurrentPrimary && target.Name != ""
	switch {
	case cluster.Spec.Replica.follows(c.Path):
		a.Why = "it is a replica cluster"
	case status.CurrentPrimary == "":
		a.Why = "it has had no primary yet"
	case change == switchoverChange && current.Name != "" && hasSuccessor:
		a.Stance, a.Leader, a.Next = election.Leaving, current, target
	case fenced(status.TargetPrimary):
		a.Stance = election.Vacant
	case change == switchoverChange && current.Name != "" && status.TargetPrimary == status.CurrentPrimary:
		// The switchover has no target yet, or has lost it. A primary that has seen another target shuts down all the same.
		a.Stance, a.Leader = election.Leaving, current
	case change != noChange && !hasSuccessor:
		a.Stance = election.Vacant
	case target.Name == "":
		a.Why = "its primary has no pod with an address"
	default:
		a.Stance, a.Leader = election.Names, target
	}
	a.Notice = c.settle(a.Notice, asked)
	a.Advice = cluster.Spec.advice()
	return a
}

// settle prolongs a switchover by sessionsEnd: transactions that began before would fail.
func (c *cloudNativePG) settle(n election.Notice, asked time.Time) election.Notice {
	if n.Stance == election.Names && n.Leader.Name == c.planned.Next.Name {
		if c.settled.IsZero() {
			c.settled = time.Now().Add(sessionsEnd)
		}
		if asked.Before(c.settled) {
			return c.planned
		}
	}
	c.planned, c.settled = n, time.Time{}
	return n
}

func instanceAddr(pod *kubeObject) string {
	port := 5432
	for _, container := range pod.Spec.Containers {
		if i := slices.IndexFunc(container.Ports, func(p containerPort) bool { return p.Name == "postgresql" }); i >= 0 {
			port = container.Ports[i].ContainerPort
		}
	}
	return net.JoinHostPort(pod.Status.PodIP, strconv.Itoa(port))
}
