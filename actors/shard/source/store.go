package source

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/guard"
)

// snapshot is one linearizable read of all keys with a prefix. A store without a quorum gives none.
type snapshot struct {
	keys     map[string][]byte // without the prefix
	revision uint64
	asked    time.Time
	clock    time.Time // the store's
	released bool      // the lock was given up and has not expired; only Kubernetes shows the difference
}

// store is one endpoint of etcd or Consul.
type store interface {
	// follow passes a snapshot after each change and each heartbeat, until something fails.
	follow(ctx context.Context, prefix string, each func(snapshot) error) error
	// put writes a key that vanishes after ttl. lease is kept by the caller from one put of that key to the next.
	put(ctx context.Context, key string, value []byte, ttl time.Duration, lease *string) error
	remove(ctx context.Context, key string) error
	close()
}

func openStore(ctx context.Context, c config.Source, attempt int) (store, error) {
	w, err := newWeb(c, c.Endpoints[attempt%len(c.Endpoints)])
	if err != nil {
		return nil, err
	}
	if c.Store == config.Consul {
		if c.Secret.IsSet() {
			w.header.Set("X-Consul-Token", c.Secret.Reveal())
		}
		return consul{w}, nil
	}
	if c.User != "" {
		var login struct{ Token string }
		if _, err := w.call(ctx, http.MethodPost, "/v3/auth/authenticate", object{"name": c.User, "password": c.Secret.Reveal()}, &login); err != nil {
			w.close()
			return nil, err
		}
		w.header.Set("Authorization", login.Token)
	}
	return etcd{w}, nil
}

type object = map[string]any

// folder is where a manager keeps a cluster: a bare name lies in the manager's default folder.
func folder(c config.Source, standard string) string {
	if strings.Contains(c.Path, "/") {
		return c.Path + "/"
	}
	return standard + "/" + c.Path + "/"
}

// etcd speaks the JSON form of etcd's v3 API, as Patroni does (decision 0025).
type etcd struct{ *web }

// follow uses the watch as a bell and reads the keys anew. So a compacted or stalled watch loses nothing, and each snapshot proves a quorum.
func (e etcd) follow(ctx context.Context, prefix string, each func(snapshot) error) error {
	end := []byte(prefix)
	end[len(end)-1]++
	keys, bell := object{"key": []byte(prefix), "range_end": end}, make(chan struct{}, 1)
	watching, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	guard.Go(func(p *guard.Panic) { stop(p) }, func() { stop(fmt.Errorf("watch %s: %w", e.base, e.watch(watching, keys, bell))) }) // ends with follow
	for {
		var answer struct {
			Header struct {
				Revision uint64 `json:",string"`
			}
			Kvs []struct{ Key, Value []byte }
		}
		s := snapshot{keys: map[string][]byte{}, asked: time.Now()}
		header, err := e.call(ctx, http.MethodPost, "/v3/kv/range", keys, &answer)
		if err != nil {
			return err
		}
		s.revision, s.clock = answer.Header.Revision, clockOf(header)
		for _, kv := range answer.Kvs {
			s.keys[strings.TrimPrefix(string(kv.Key), prefix)] = kv.Value
		}
		if err := cmp.Or(each(s), pause(ctx, leastGap-time.Since(s.asked))); err != nil {
			return err
		}
		select {
		case <-watching.Done():
			return context.Cause(watching)
		case <-bell:
		case <-time.After(heartbeat):
		}
	}
}

func (e etcd) watch(ctx context.Context, keys object, bell chan<- struct{}) error {
	response, err := e.open(ctx, http.MethodPost, "/v3/watch", object{"create_request": keys})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	lines.Buffer(nil, maxDocument)
	for lines.Scan() {
		var event struct{ Result *struct{ Canceled bool } }
		if json.Unmarshal(lines.Bytes(), &event) != nil || event.Result == nil || event.Result.Canceled {
			return errors.New("the store has ended it")
		}
		select {
		case bell <- struct{}{}:
		default:
			_ = pause(ctx, time.Millisecond) // a flood must not take a core
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}

func (e etcd) put(ctx context.Context, key string, value []byte, ttl time.Duration, _ *string) error {
	var lease struct{ ID string }
	if _, err := e.call(ctx, http.MethodPost, "/v3/lease/grant", object{"TTL": int(ttl.Seconds())}, &lease); err != nil {
		return err
	}
	_, err := e.call(ctx, http.MethodPost, "/v3/kv/put", object{"key": []byte(key), "value": value, "lease": lease.ID}, nil)
	return err
}

func (e etcd) remove(ctx context.Context, key string) error {
	_, err := e.call(ctx, http.MethodPost, "/v3/kv/deleterange", object{"key": []byte(key)}, nil)
	return err
}

// consul follows Consul's keys by blocking queries.
type consul struct{ *web }

func (c consul) follow(ctx context.Context, prefix string, each func(snapshot) error) error {
	for index, revision := uint64(0), uint64(0); ; {
		var pairs []struct {
			Key   string
			Value []byte
		}
		s := snapshot{keys: map[string][]byte{}, asked: time.Now()}
		header, err := c.call(ctx, http.MethodGet, fmt.Sprintf("/v1/kv/%s?recurse&consistent&wait=%v&index=%d", prefix, heartbeat, index), nil, &pairs)
		switch {
		case refusedWith(err, http.StatusNotFound):
			return fmt.Errorf("%s: no key begins with %s, or the token may not read it", c.base, prefix)
		case err != nil:
			return err
		case header.Get("X-Consul-Results-Filtered-By-ACLs") == "true": // a hidden lock would look like a free one
			return fmt.Errorf("%s: the token must be allowed to read all keys that begin with %s", c.base, prefix)
		}
		if index, err = strconv.ParseUint(header.Get("X-Consul-Index"), 10, 63); err != nil {
			return fmt.Errorf("%s: X-Consul-Index: %w", c.base, err)
		}
		// The index of a prefix falls when Consul forgets a deleted key, although the read is the newer one. At 0 a query would not block.
		index, revision = max(index, 1), max(index, revision)
		s.revision, s.clock = revision, clockOf(header)
		for _, p := range pairs {
			s.keys[strings.TrimPrefix(p.Key, prefix)] = p.Value
		}
		if err := cmp.Or(each(s), pause(ctx, leastGap-time.Since(s.asked))); err != nil {
			return err
		}
	}
}

func (c consul) put(ctx context.Context, key string, value []byte, ttl time.Duration, lease *string) error {
	if *lease != "" {
		_, err := c.call(ctx, http.MethodPut, "/v1/session/renew/"+*lease, nil, nil)
		if refusedWith(err, http.StatusNotFound) {
			*lease = ""
		} else if err != nil {
			return err
		}
	}
	if *lease == "" {
		var session struct{ ID string }
		// Consul ends a session after twice its TTL.
		if _, err := c.call(ctx, http.MethodPut, "/v1/session/create", object{"TTL": (ttl / 2).String(), "Behavior": "delete", "LockDelay": "1ms"}, &session); err != nil {
			return err
		}
		*lease = session.ID
	}
	var written bool
	if _, err := c.call(ctx, http.MethodPut, "/v1/kv/"+key+"?acquire="+*lease, value, &written); err != nil || written {
		return err
	}
	return fmt.Errorf("another session holds %s", key)
}

func (c consul) remove(ctx context.Context, key string) error {
	_, err := c.call(ctx, http.MethodDelete, "/v1/kv/"+key, nil, nil)
	return err
}
