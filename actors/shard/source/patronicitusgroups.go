package source

import "strings"

// With Citus, one Patroni scope holds several PostgreSQL clusters, which Patroni calls groups. A shard is one group. Patroni keeps a
// group's keys in the folder SCOPE/GROUP/. On Kubernetes it names the objects SCOPE-GROUP-config and so on, and labels these objects and
// the pods with the group.
const (
	citusGroupLabel = "citus-group"
	// coordinatorGroup is followed when the URL names no group, because applications connect to the coordinator.
	coordinatorGroup = "0"
)

// citusGroup is the group that the URL names, by its option or among its labels; "" if it names none.
func (p patroni) citusGroup() string {
	if group := p.Options.Get("group"); group != "" {
		return group
	}
	for label := range strings.SplitSeq(p.Options.Get("labels"), ",") {
		if group, ok := strings.CutPrefix(label, citusGroupLabel+"="); ok {
			return group
		}
	}
	return ""
}

// clusterOrCoordinatorKeys takes the keys of a folder in etcd or Consul. It returns them as they are if the folder holds a cluster, and
// otherwise those of the coordinator's group, without the group's prefix.
func clusterOrCoordinatorKeys(keys map[string][]byte) map[string][]byte {
	if _, initialized := keys["initialize"]; initialized {
		return keys
	}
	coordinator := map[string][]byte{}
	for key, value := range keys {
		if name, ok := strings.CutPrefix(key, coordinatorGroup+"/"); ok {
			coordinator[name] = value
		}
	}
	return coordinator
}
