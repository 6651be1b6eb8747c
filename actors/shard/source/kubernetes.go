package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/guard"
)

const (
	kubeLimit = 5 * time.Second  // for one request: an API server under load queues them
	kubeEvery = time.Second      // between two lists of the objects that name the primary, while nothing changes
	podsEvery = 10 * time.Second // … of the pods
	watchFor  = 5 * time.Minute
)

// kube is Kubernetes' API, for one namespace (decision 0025).
type kube struct {
	*web
	namespace string
	abroad    bool // the namespace is not our own
	every     time.Duration
}

// withKube reads the credentials, so that each attempt has the present ones, and runs use.
func withKube(c config.Source, printed *printedToken, use func(kube) error) error {
	a, err := findAccess(c, os.Getenv, serviceAccount)
	if err != nil {
		return err
	}
	w, err := a.open(printed)
	if err != nil {
		return err
	}
	defer w.close()
	namespace := cmp.Or(c.Namespace, a.namespace)
	if err = use(kube{w, namespace, namespace != a.namespace, cmp.Or(c.Interval, kubeEvery)}); refusedWith(err, http.StatusUnauthorized) {
		printed.refused()
	}
	return err
}

// selection is some objects of one resource.
type selection struct {
	group, resource string // group is the beginning of the path
	labels, fields  string
}

// podsWith leaves out pods that have ended: their addresses may belong to others by now.
func podsWith(labels string) selection {
	return selection{"/api/v1", "pods", labels, "status.phase!=Failed,status.phase!=Succeeded"}
}

func (k kube) path(s selection) string {
	return fmt.Sprintf("%s/namespaces/%s/%s?%s", s.group, url.PathEscape(k.namespace), s.resource, url.Values{"labelSelector": {s.labels}, "fieldSelector": {s.fields}}.Encode())
}

// kubeObject has the fields of all the kinds that are read.
type kubeObject struct {
	Metadata struct {
		Name, DeletionTimestamp string
		Annotations             map[string]string
	}
	Spec struct {
		Containers []struct{ Ports []containerPort }
		Replica    *replicaSpec
		shutdownSpec
	}
	Status struct {
		PodIP string
		clusterStatus
	}
}

// listing is one answer to a list. Without a resourceVersion in the request the server gives the most recent state.
type listing struct {
	Metadata     struct{ ResourceVersion string }
	Items        []kubeObject
	asked, clock time.Time
}

func (l *listing) revision() uint64 {
	n, _ := strconv.ParseUint(l.Metadata.ResourceVersion, 10, 64)
	return n
}

// find returns the object with a name; nil if there is none.
func (l *listing) find(name string) *kubeObject {
	for i := range l.Items {
		if l.Items[i].Metadata.Name == name {
			return &l.Items[i]
		}
	}
	return nil
}

func (k kube) list(ctx context.Context, s selection) (*listing, error) {
	l := &listing{asked: time.Now()}
	header, err := k.call(ctx, http.MethodGet, k.path(s), nil, l)
	if err == nil && l.Metadata.ResourceVersion == "" {
		err = fmt.Errorf("%s did not answer with a list", k.base)
	}
	l.clock = clockOf(header)
	return l, k.explain("list", s, err)
}

// explain puts the server's own sentence, which names the missing right, in the place of its Status object. It also passes on the
// pause that the server asks for.
func (k kube) explain(verb string, s selection, err error) error {
	if r, ok := errors.AsType[*refusal](err); ok {
		var status struct{ Message string }
		if json.Unmarshal(r.body, &status) == nil && status.Message != "" {
			r.body = []byte(status.Message)
		}
		err = withRetryAfter(r)
	}
	if err != nil {
		return fmt.Errorf("%s %s in namespace %s: %w", verb, s.resource, k.namespace, err)
	}
	return nil
}

// follow passes the objects that name the primary, and the pods, after each change and each heartbeat, until something fails. each may
// ask to be called again by a certain time. As with etcd the watches only ring, and the state comes from lists.
func (k kube) follow(ctx context.Context, lock, pods selection, each func(lock, pods *listing) (again time.Time, _ error)) error {
	watching, stop := context.WithCancelCause(ctx)
	var watches guard.Group
	defer watches.Wait()
	defer stop(nil)
	var podsChanged atomic.Bool
	bell := make(chan struct{}, 1)
	ring := func() {
		select {
		case bell <- struct{}{}:
		default:
		}
	}
	watch := func(objects selection, changed func()) {
		watches.Go(func() {
			defer stop(nil) // After a panic, follow returns and Wait passes it on.
			stop(k.watch(watching, objects, changed))
		})
	}
	watch(lock, ring)
	watch(pods, func() {
		podsChanged.Store(true)
		ring()
	})
	for members := new(listing); ; {
		var err error
		if podsChanged.Swap(false) || time.Since(members.asked) > podsEvery {
			if members, err = k.list(ctx, pods); err != nil {
				return err
			}
		}
		state, err := k.list(ctx, lock) // last, so that it is the fresher one
		if err != nil {
			return err
		}
		again, err := each(state, members)
		if err := cmp.Or(err, pause(ctx, leastGap)); err != nil {
			return err
		}
		wait := k.every
		if until := time.Until(again); again.After(state.asked) {
			wait = min(wait, until)
		}
		select {
		case <-watching.Done():
			return context.Cause(watching)
		case <-bell:
		case <-time.After(wait):
		}
	}
}

// watch rings at each change. A new watch begins with the present objects, so one that ends, or is too old for the server, loses nothing.
func (k kube) watch(ctx context.Context, s selection, ring func()) error {
	for {
		began := time.Now()
		if err := cmp.Or(k.stream(ctx, s, ring), pause(ctx, longestPause-time.Since(began))); err != nil {
			return k.explain("watch", s, err)
		}
	}
}

func (k kube) stream(ctx context.Context, s selection, ring func()) error {
	ctx, cancel := context.WithTimeout(ctx, watchFor+kubeLimit) // for a connection that has died in silence
	defer cancel()
	response, err := k.open(ctx, http.MethodGet, fmt.Sprintf("%s&watch=true&timeoutSeconds=%.0f", k.path(s), watchFor.Seconds()), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for piece := make([]byte, 64<<10); err == nil; ring() {
		_, err = response.Body.Read(piece)
		_ = pause(ctx, time.Millisecond) // a flood must not take a core
	}
	return nil
}
