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

// patroniOnKubernetes reads the annotations in which Patroni keeps there what are keys in etcd.
type patroniOnKubernetes struct {
	config.Source
	printed printedToken
}

// patroniObjects says where one PostgreSQL cluster of Patroni's is kept.
type patroniObjects struct {
	resource string // configmaps or endpoints
	name     string // begins the name of each object: the scope, or SCOPE-GROUP with Citus
	labels   string // select the objects and the pods
}

func (o patroniObjects) selection() selection {
	return selection{group: "/api/v1", resource: o.resource, labels: o.labels}
}

func (o patroniObjects) lockName() string {
	if o.resource == "endpoints" {
		return o.name
	}
	return o.name + "-leader"
}

func (p *patroniOnKubernetes) watch(ctx context.Context, _ int, report Report) error {
	return withKube(p.Source, &p.printed, func(k kube) error {
		objects, err := p.findObjects(ctx, k)
		if err != nil {
			return err
		}
		// The lock is timed anew in each attempt: while we could not read it, its holder may not have been able to renew it.
		var lock patroniLock
		return k.follow(ctx, objects.selection(), podsWith(objects.labels), func(state, pods *listing) (time.Time, error) {
			a, err := p.answer(k, objects, &lock, state, pods)
			if err == nil {
				_, err = report(a)
			}
			return objects.next(lock.expires, state), err
		})
	})
}

// candidates are the clusters that the URL can mean, the preferred one first. Their resource is not set.
func (p *patroniOnKubernetes) candidates(scopeLabels string) []patroniObjects {
	inGroup := func(group string) patroniObjects {
		return patroniObjects{name: p.Path + "-" + group, labels: scopeLabels + "," + citusGroupLabel + "=" + group}
	}
	if group := (patroni{p.Source}).citusGroup(); group != "" {
		return []patroniObjects{inGroup(group)}
	}
	return []patroniObjects{{name: p.Path, labels: scopeLabels}, inGroup(coordinatorGroup)}
}

// findObjects finds out whether Patroni uses ConfigMaps or Endpoints, and whether it has Citus groups. It does not choose between
// the two resources: the abandoned one has an expired lock.
func (p *patroniOnKubernetes) findObjects(ctx context.Context, k kube) (patroniObjects, error) {
	labels := strings.TrimSuffix(cmp.Or(p.Options.Get("scope_label"), "cluster-name")+"="+p.Path+","+p.Options.Get("labels"), ",")
	resources := map[string][]string{"": {"configmaps", "endpoints"}, "false": {"configmaps"}, "true": {"endpoints"}}[p.Options.Get("use_endpoints")]
	lists := map[string]*listing{} // by resource
	var forbidden error
	for _, resource := range resources {
		list, err := k.list(ctx, patroniObjects{resource: resource, labels: labels}.selection())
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

// next is when the answer changes by time alone: the lock expires, or a scheduled switchover begins to hold writes.
func (o patroniObjects) next(expires time.Time, state *listing) time.Time {
	at, _ := time.Parse(time.RFC3339, annotations(state.find(o.name + "-failover"))["scheduled_at"])
	if wait := at.Add(-holdBefore).Sub(state.clock); wait >= 0 && wait < time.Until(expires) {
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

func (p *patroniOnKubernetes) answer(k kube, objects patroniObjects, lock *patroniLock, state, pods *listing) (Answer, error) {
	s := snapshot{keys: map[string][]byte{}, revision: state.revision(), asked: state.asked, clock: state.clock}
	for _, key := range []string{"initialize", "config", "history"} {
		s.keys[key] = []byte(annotations(state.find(objects.name + "-config"))[key])
	}
	s.keys["failover"], _ = json.Marshal(annotations(state.find(objects.name + "-failover"))) // of strings: it cannot fail
	record := annotations(state.find(objects.lockName()))
	if s.released = record["renewTime"] != "" && record["leader"] == ""; lock.held(record, state.asked) {
		s.keys["leader"] = []byte(record["leader"])
	}
	for _, pod := range pods.Items {
		if status := pod.Metadata.Annotations["status"]; status != "" { // operators give the labels to other pods too
			s.keys["members/"+pod.Metadata.Name] = []byte(status)
		}
	}
	a, err := patroni{p.Source}.fromKeys(s)
	if k.abroad {
		a.Leader.Name = inNamespace(a.Leader.Name, pods, k.namespace)
		for i := range a.Members {
			a.Members[i].Name = inNamespace(a.Members[i].Name, pods, k.namespace)
		}
		for i, name := range a.NeverPromoted {
			a.NeverPromoted[i] = inNamespace(name, pods, k.namespace)
		}
	}
	return a, err
}

// inNamespace completes POD.SERVICE:PORT, as Crunchy's operator names servers, which resolves in the pod's namespace only.
func inNamespace(addr string, pods *listing, namespace string) string {
	if pod, rest, _ := strings.Cut(addr, "."); pods.find(pod) != nil && !strings.Contains(rest, ".") {
		return strings.Replace(addr, ":", "."+namespace+".svc:", 1)
	}
	return addr
}

// patroniLock times the lock as Patroni's members do: it is free when its record has stayed the same for its ttl, by the observer's clock.
type patroniLock struct {
	record  [5]string
	expires time.Time
}

// held takes the annotations of a list that was asked for at a time.
func (l *patroniLock) held(a map[string]string, asked time.Time) bool {
	if record := [5]string{a["leader"], a["acquireTime"], a["renewTime"], a["ttl"], a["transitions"]}; record != l.record {
		ttl, _ := strconv.ParseUint(a["ttl"], 10, 31)
		l.record, l.expires = record, time.Now().Add(time.Duration(cmp.Or(ttl, 30))*time.Second)
	}
	return asked.Before(l.expires)
}
