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

// cloudNativePG is the source that reads the status of a CloudNativePG Cluster. When b replaces the primary a, the operator and the
// instances change the status in this order:
//
//	switchover  targetPrimary = b; a stops; b is promoted; currentPrimary = b; b ends all sessions
//	failover    phase "Failing over"; targetPrimary = "pending"; targetPrimary = b; b is promoted; currentPrimary = b; b ends all sessions
//
// In either case, targetPrimary may return to a for a while: see primaryChangeTracker.
type cloudNativePG struct {
	config.Source
	execToken        execTokenCache
	changes          primaryChangeTracker
	switchoverNotice election.Notice // the last notice that was reported, which may announce a switchover
	resumeWritesAt   time.Time       // when writes resume after a finished switchover; zero: none is being prolonged
}

// sessionTerminationDelay is how long a new primary is given to end all sessions, which it does right after it has set currentPrimary.
const sessionTerminationDelay = 300 * time.Millisecond

type containerPort struct {
	Name          string
	ContainerPort int
}

// replicaSpec is a Cluster's spec.replica, which makes it a replica of another Cluster.
type replicaSpec struct {
	Enabled       *bool
	Self, Primary string
}

func (r *replicaSpec) isReplicaCluster(name string) bool {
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
	clusters := kubeSelector{group: "/apis/postgresql.cnpg.io/v1", resource: "clusters", fields: "metadata.name=" + c.Path}
	return withKubeClient(c.Source, &c.execToken, func(k kubeClient) error {
		return k.listOnChange(ctx, clusters, livePodsSelector("cnpg.io/podRole=instance,cnpg.io/cluster="+c.Path), func(state, pods *kubeList) (time.Time, error) {
			cluster := state.find(c.Path)
			if cluster == nil {
				return time.Time{}, fmt.Errorf("namespace %s has no Cluster %s", k.namespace, c.Path)
			}
			a := c.answer(cluster, pods, state.requestedAt)
			a.Generation = state.revision()
			a.Asked = state.requestedAt
			a.SystemID, _ = strconv.ParseUint(cluster.Status.SystemID, 10, 64)
			_, err := report(a)
			return c.resumeWritesAt, err
		})
	})
}

func (c *cloudNativePG) answer(cluster *kubeObject, pods *kubeList, asked time.Time) (a Answer) {
	var fences []string
	_ = json.Unmarshal([]byte(cluster.Metadata.Annotations["cnpg.io/fencedInstances"]), &fences) // the instances also ignore a malformed annotation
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
	case cluster.Spec.Replica.isReplicaCluster(c.Path):
		a.Why = "it is a replica cluster"
	case status.CurrentPrimary == "":
		a.Why = "it has had no primary yet"
	case change == switchoverChange && current.Name != "" && hasSuccessor:
		a.Stance = election.Leaving
		a.Leader = current
		a.Next = target
	case fenced(status.TargetPrimary):
		a.Stance = election.Vacant
	case change == switchoverChange && current.Name != "" && status.TargetPrimary == status.CurrentPrimary:
		// The switchover has no target yet, or has lost its target. A primary that has once seen another target still shuts down.
		a.Stance = election.Leaving
		a.Leader = current
	case change != noChange && !hasSuccessor:
		a.Stance = election.Vacant
	case target.Name == "":
		a.Why = "its primary has no pod with an address"
	default:
		a.Stance = election.Names
		a.Leader = target
	}
	a.Notice = c.prolongSwitchover(a.Notice, asked)
	a.Advice = cluster.Spec.advice()
	return a
}

// prolongSwitchover keeps reporting a finished switchover for another sessionTerminationDelay. The new primary ends all sessions in that
// time, so a transaction that began earlier would fail.
func (c *cloudNativePG) prolongSwitchover(n election.Notice, asked time.Time) election.Notice {
	if n.Stance == election.Names && n.Leader.Name == c.switchoverNotice.Next.Name {
		if c.resumeWritesAt.IsZero() {
			c.resumeWritesAt = time.Now().Add(sessionTerminationDelay)
		}
		if asked.Before(c.resumeWritesAt) {
			return c.switchoverNotice
		}
	}
	c.switchoverNotice = n
	c.resumeWritesAt = time.Time{}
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
