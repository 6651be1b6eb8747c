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
	kubeRequestTimeout = 5 * time.Second  // for one request: an API server under load queues them
	kubeListInterval   = time.Second      // between two lists of the objects that name the primary, while nothing changes
	podListInterval    = 10 * time.Second // between two lists of the pods, while nothing changes
	kubeWatchDuration  = 5 * time.Minute
)

// kubeClient is a client of the Kubernetes API, for one namespace (decision 0025).
type kubeClient struct {
	*web
	namespace        string
	isOtherNamespace bool // namespace differs from that of the credentials
	listInterval     time.Duration
}

// withKubeClient runs a function with a new client. It reads the credentials anew, so that each attempt has the current ones. If the server
// answers 401, the cached token of the exec program is invalidated.
func withKubeClient(c config.Source, tokenCache *execTokenCache, use func(kubeClient) error) error {
	a, err := findKubeAccess(c, os.Getenv, serviceAccountDir)
	if err != nil {
		return err
	}
	w, err := a.newClient(tokenCache)
	if err != nil {
		return err
	}
	defer w.close()
	namespace := cmp.Or(c.Namespace, a.namespace)
	if err = use(kubeClient{w, namespace, namespace != a.namespace, cmp.Or(c.Interval, kubeListInterval)}); refusedWith(err, http.StatusUnauthorized) {
		tokenCache.invalidate()
	}
	return err
}

// kubeSelector selects objects of one resource, by labels and fields.
type kubeSelector struct {
	group, resource string // group is the prefix of the URL path, such as /api/v1
	labels, fields  string
}

// livePodsSelector selects the pods with these labels. It leaves out pods that have ended, because their addresses may belong to other pods
// by now.
func livePodsSelector(labels string) kubeSelector {
	return kubeSelector{"/api/v1", "pods", labels, "status.phase!=Failed,status.phase!=Succeeded"}
}

func (k kubeClient) path(s kubeSelector) string {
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

// kubeList is the answer to a list request. The request has no resourceVersion, so the server returns the most recent state.
type kubeList struct {
	Metadata                struct{ ResourceVersion string }
	Items                   []kubeObject
	requestedAt, serverTime time.Time
}

func (l *kubeList) revision() uint64 {
	n, _ := strconv.ParseUint(l.Metadata.ResourceVersion, 10, 64)
	return n
}

// find returns the object with a name; nil if there is none.
func (l *kubeList) find(name string) *kubeObject {
	for i := range l.Items {
		if l.Items[i].Metadata.Name == name {
			return &l.Items[i]
		}
	}
	return nil
}

func (k kubeClient) list(ctx context.Context, s kubeSelector) (*kubeList, error) {
	l := &kubeList{requestedAt: time.Now()}
	header, err := k.call(ctx, http.MethodGet, k.path(s), nil, l)
	if err == nil && l.Metadata.ResourceVersion == "" {
		err = fmt.Errorf("%s did not answer with a list", k.base)
	}
	l.serverTime = clockOf(header)
	return l, k.wrapError("list", s, err)
}

// wrapError adds the verb, the resource and the namespace to an error. It replaces the server's Status object with the message in it, which
// names the missing permission. It also passes on the delay that the server asks for with Retry-After.
func (k kubeClient) wrapError(verb string, s kubeSelector, err error) error {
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

// listOnChange lists the objects that name the primary (the parameter lock) and the pods, and passes both lists to a callback. It does so
// after every change, and otherwise after listInterval, until something fails. The list of pods is reused until a pod changes or
// podListInterval has passed. The callback may return a time by which it must be called again. As with etcd, the watches only signal a
// change, and the state comes from list requests.
func (k kubeClient) listOnChange(ctx context.Context, lock, pods kubeSelector, each func(lock, pods *kubeList) (again time.Time, _ error)) error {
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
	watch := func(objects kubeSelector, changed func()) {
		watches.Go(func() {
			defer stop(nil) // After a panic, listOnChange returns and Wait passes the panic on.
			stop(k.watch(watching, objects, changed))
		})
	}
	watch(lock, ring)
	watch(pods, func() {
		podsChanged.Store(true)
		ring()
	})
	for members := new(kubeList); ; {
		var err error
		if podsChanged.Swap(false) || time.Since(members.requestedAt) > podListInterval {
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
		wait := k.listInterval
		if until := time.Until(again); again.After(state.requestedAt) {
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

// watch calls ring at each change of the selected objects. A new watch begins with the current objects, so no change is lost when a watch
// ends or is too old for the server.
func (k kubeClient) watch(ctx context.Context, s kubeSelector, ring func()) error {
	for {
		began := time.Now()
		if err := cmp.Or(k.watchOnce(ctx, s, ring), pause(ctx, longestPause-time.Since(began))); err != nil {
			return k.wrapError("watch", s, err)
		}
	}
}

func (k kubeClient) watchOnce(ctx context.Context, s kubeSelector, ring func()) error {
	ctx, cancel := context.WithTimeout(ctx, kubeWatchDuration+kubeRequestTimeout) // for a connection that has died in silence
	defer cancel()
	response, err := k.open(ctx, http.MethodGet, fmt.Sprintf("%s&watch=true&timeoutSeconds=%.0f", k.path(s), kubeWatchDuration.Seconds()), nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for piece := make([]byte, 64<<10); err == nil; ring() {
		_, err = response.Body.Read(piece)
		_ = pause(ctx, time.Millisecond) // a flood of events must not use up a CPU core
	}
	return nil
}
