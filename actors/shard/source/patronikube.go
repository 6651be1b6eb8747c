package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/config"
)

// patroniOnKubernetes is the source that reads Patroni's state from annotations of Kubernetes objects. They hold what Patroni would
// otherwise keep as keys in etcd.
type patroniOnKubernetes struct {
	config.Source
	execToken execTokenCache
}

// patroniObjects identifies the Kubernetes objects in which Patroni keeps the state of one PostgreSQL cluster.
type patroniObjects struct {
	resource string // configmaps or endpoints
	name     string // begins the name of each object: the scope, or SCOPE-GROUP with Citus
	labels   string // select the objects and the pods
}

func (o patroniObjects) selector() kubeSelector {
	return kubeSelector{group: "/api/v1", resource: o.resource, labels: o.labels}
}

func (o patroniObjects) lockName() string {
	if o.resource == "endpoints" {
		return o.name
	}
	return o.name + "-leader"
}

func (p *patroniOnKubernetes) watch(ctx context.Context, _ int, report Report) error {
	return withKubeClient(p.Source, &p.execToken, func(k kubeClient) error {
		objects, err := p.findObjects(ctx, k)
		if err != nil {
			return err
		}
		// The lock's expiry is timed anew in each attempt. While this process could not read the lock, its holder may have been unable to
		// renew it.
		var lock patroniLock
		return k.listOnChange(ctx, objects.selector(), livePodsSelector(objects.labels), func(state, pods *kubeList) (time.Time, error) {
			a, err := p.answer(k, objects, &lock, state, pods)
			if err == nil {
				_, err = report(a)
			}
			return objects.nextTimedChange(lock.expires, state), err
		})
	})
}

// candidates returns the Patroni clusters that the URL can mean, the preferred one first. Their field resource is not set.
func (p *patroniOnKubernetes) candidates(scopeLabels string) []patroniObjects {
	inGroup := func(group string) patroniObjects {
		return patroniObjects{name: p.Path + "-" + group, labels: scopeLabels + "," + citusGroupLabel + "=" + group}
	}
	if group := (patroni{p.Source}).citusGroup(); group != "" {
		return []patroniObjects{inGroup(group)}
	}
	return []patroniObjects{{name: p.Path, labels: scopeLabels}, inGroup(coordinatorGroup)}
}

// findObjects finds out whether Patroni uses ConfigMaps or Endpoints, and whether it has Citus groups. If both resources hold the cluster,
// it fails instead of guessing, because the abandoned resource has an expired lock.
func (p *patroniOnKubernetes) findObjects(ctx context.Context, k kubeClient) (patroniObjects, error) {
	labels := strings.TrimSuffix(cmp.Or(p.Options.Get("scope_label"), "cluster-name")+"="+p.Path+","+p.Options.Get("labels"), ",")
	resources := map[string][]string{"": {"configmaps", "endpoints"}, "false": {"configmaps"}, "true": {"endpoints"}}[p.Options.Get("use_endpoints")]
	lists := map[string]*kubeList{} // by resource
	var forbidden error
	for _, resource := range resources {
		list, err := k.list(ctx, patroniObjects{resource: resource, labels: labels}.selector())
		switch {
		case refusedWith(err, http.StatusForbidden):
			forbidden = cmp.Or(forbidden, err)
		case err != nil:
			return patroniObjects{}, err
		default:
			lists[resource] = list
		}
	}

	candidates := p.candidates(labels)
	for _, candidate := range candidates {
		for resource, list := range lists {
			if annotations(list.find(candidate.name + "-config"))["initialize"] == "" {
				continue
			}
			if candidate.resource != "" {
				return patroniObjects{}, errors.New("both ConfigMaps and Endpoints hold this Patroni cluster: add use_endpoints=true or false to the URL")
			}
			candidate.resource = resource
		}
		if candidate.resource != "" {
			return candidate, nil
		}
	}
	missing := fmt.Errorf("namespace %s has no initialized %s-config with the labels %s among its %s: check the scope, scope_label and, with Citus, group",
		k.namespace, candidates[0].name, labels, strings.Join(resources, " or "))
	return patroniObjects{}, cmp.Or(forbidden, missing)
}

// nextTimedChange returns when the source's report will change although no Kubernetes object does. That is when the leader lock expires, or
// when writes begin to be held for a scheduled switchover.
func (o patroniObjects) nextTimedChange(expires time.Time, state *kubeList) time.Time {
	at, _ := time.Parse(time.RFC3339, annotations(state.find(o.name + "-failover"))["scheduled_at"])
	if wait := at.Add(-holdBeforeSwitchover).Sub(state.serverTime); wait >= 0 && wait < time.Until(expires) {
		return time.Now().Add(wait)
	}
	return expires
}

func annotations(o *kubeObject) map[string]string {
	if o == nil {
		return nil
	}
	return o.Metadata.Annotations
}

func (p *patroniOnKubernetes) answer(k kubeClient, objects patroniObjects, lock *patroniLock, state, pods *kubeList) (Answer, error) {
	s := snapshot{keys: map[string][]byte{}, revision: state.revision(), asked: state.requestedAt, clock: state.serverTime}
	for _, key := range []string{"initialize", "config", "history"} {
		s.keys[key] = []byte(annotations(state.find(objects.name + "-config"))[key])
	}
	s.keys["failover"], _ = json.Marshal(annotations(state.find(objects.name + "-failover"))) // a map of strings always encodes
	record := annotations(state.find(objects.lockName()))
	s.released = record["renewTime"] != "" && record["leader"] == ""
	if lock.isHeld(record, state.requestedAt) {
		s.keys["leader"] = []byte(record["leader"])
	}
	for _, pod := range pods.Items {
		if status := pod.Metadata.Annotations["status"]; status != "" { // operators give the labels to other pods too
			s.keys["members/"+pod.Metadata.Name] = []byte(status)
		}
	}
	a, err := patroni{p.Source}.answerFromKeys(s)
	if k.isOtherNamespace {
		a.Leader.Name = qualifyWithNamespace(a.Leader.Name, pods, k.namespace)
		for i := range a.Members {
			a.Members[i].Name = qualifyWithNamespace(a.Members[i].Name, pods, k.namespace)
		}
		for i, name := range a.NeverPromoted {
			a.NeverPromoted[i] = qualifyWithNamespace(name, pods, k.namespace)
		}
	}
	return a, err
}

// qualifyWithNamespace adds the namespace to an address of the form POD.SERVICE:PORT. Crunchy's operator names servers that way, and such a
// name resolves only in the pod's own namespace.
func qualifyWithNamespace(addr string, pods *kubeList, namespace string) string {
	if pod, rest, _ := strings.Cut(addr, "."); pods.find(pod) != nil && !strings.Contains(rest, ".") {
		return strings.Replace(addr, ":", "."+namespace+".svc:", 1)
	}
	return addr
}

// patroniLock tracks the expiry of the leader lock as Patroni's members do. The lock is free when its annotations have stayed the same for
// its ttl, by the observer's clock.
type patroniLock struct {
	record  [5]string
	expires time.Time
}

// isHeld reports whether the leader lock had not yet expired at the time asked. The parameter a has the lock's annotations, from a list of
// Kubernetes objects that was requested at that time. Any change of the annotations restarts the ttl.
func (l *patroniLock) isHeld(a map[string]string, asked time.Time) bool {
	if record := [5]string{a["leader"], a["acquireTime"], a["renewTime"], a["ttl"], a["transitions"]}; record != l.record {
		ttl, _ := strconv.ParseUint(a["ttl"], 10, 31)
		l.record = record
		l.expires = time.Now().Add(time.Duration(cmp.Or(ttl, 30)) * time.Second)
	}
	return asked.Before(l.expires)
}
