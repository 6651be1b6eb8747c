package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// This file follows the pods of a namespace. A watch sees every state of a pod, also the last one before it is removed.

// pod has the fields of Kubernetes' Pod that the run reads.
type pod struct {
	Metadata struct {
		Name, UID         string
		Labels            map[string]string
		DeletionTimestamp string
	}
	Status struct {
		PodIP             string
		ContainerStatuses []containerStatus
	}
}

type containerStatus struct {
	Ready        bool
	RestartCount int
	State        struct {
		Terminated struct {
			Reason   string
			ExitCode int
		}
	}
}

func (p pod) name() string { return p.Metadata.Name }

func (p pod) isMember() bool { return p.Metadata.Labels["app.kubernetes.io/name"] == "fencepost" }

func (p pod) isReady() bool {
	containers := p.Status.ContainerStatuses
	return p.Metadata.DeletionTimestamp == "" && len(containers) > 0 && containers[0].Ready
}

// isAmong compares by UID, because a StatefulSet gives a new pod the name of the old one.
func (p pod) isAmong(pods []pod) bool {
	return slices.ContainsFunc(pods, func(other pod) bool { return other.Metadata.UID == p.Metadata.UID })
}

// fault says how a container has failed, or is empty.
func (p pod) fault() string {
	for _, c := range p.Status.ContainerStatuses {
		end := c.State.Terminated
		// The kubelet makes up an exit code for a container that it has removed before it read the real one.
		isKnown := end.Reason != "ContainerStatusUnknown"
		switch {
		case c.RestartCount > 0:
			return fmt.Sprintf("the container of %s was restarted", p.name())
		case end.ExitCode != 0 && isKnown:
			return fmt.Sprintf("the container of %s exited with %d (%s)", p.name(), end.ExitCode, end.Reason)
		}
	}
	return ""
}

// podList has the pods that exist. It is safe for concurrent use.
type podList struct {
	mu  sync.Mutex // guards all
	all []pod
}

func (l *podList) update(p pod, isRemoved bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = slices.DeleteFunc(l.all, func(old pod) bool { return old.Metadata.UID == p.Metadata.UID })
	if !isRemoved {
		l.all = append(l.all, p)
	}
}

// members returns the pods of Fencepost in the order of their names, also those that are starting or terminating.
func (l *podList) members() []pod {
	l.mu.Lock()
	defer l.mu.Unlock()
	members := slices.DeleteFunc(slices.Clone(l.all), func(p pod) bool { return !p.isMember() })
	slices.SortFunc(members, func(a, b pod) int { return cmp.Compare(a.name(), b.name()) })
	return members
}

// named returns the zero value if there is no such pod.
func (l *podList) named(name string) pod {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.all {
		if p.name() == name {
			return p
		}
	}
	return pod{}
}

// watchPods keeps l.pods and the targets of Prometheus up to date, until the lab is closed.
func (l *lab) watchPods(ctx context.Context) {
	// Without a timeout of its own, the API server would end the watch after half an hour.
	path := "/api/v1/namespaces/" + l.namespace + "/pods?watch=true&timeoutSeconds=86400"
	cmd := l.plan.Node.Client(ctx, "kubectl", "get", "--raw", path)
	watch := try.Get(program.Start(program.Command{
		Name: "the watch of the pods",
		Argv: cmd.Args,
		Env:  cmd.Env,
		Line: func(line string) {
			if err := l.notePod(line); err != nil {
				l.record.addProblem("follow the pods: %v, at: %.200s", err, line)
			}
		},
	}))
	l.atClose(func() error { return errors.Join(watch.Alive(), watch.Kill()) })
}

func (l *lab) notePod(line string) (err error) {
	defer try.Catch(&err)
	var event struct {
		Type   string
		Object pod
	}
	try.To(json.Unmarshal([]byte(line), &event))
	p := event.Object
	l.pods.update(p, event.Type == "DELETED")
	if fault := p.fault(); fault != "" {
		l.record.addProblem("%s", fault)
	}
	l.keepLogs(p)
	l.listTargets()
	return nil
}

// keepLogs links the logs of a pod into the lab's folder, because the kubelet removes them with the pod.
func (l *lab) keepLogs(p pod) {
	folder := strings.Join([]string{l.namespace, p.name(), p.Metadata.UID}, "_")
	for _, file := range try.Get(filepath.Glob(filepath.Join(l.plan.Node.Logs(), "pods", folder, "*", "*.log"))) {
		name := fmt.Sprintf("%s-%.8s-%s", p.name(), p.Metadata.UID, filepath.Base(file))
		err := os.Link(file, filepath.Join(l.dir, name))
		isKeptOrGone := errors.Is(err, fs.ErrExist) || errors.Is(err, fs.ErrNotExist)
		if !isKeptOrGone {
			try.To(err)
		}
	}
}
