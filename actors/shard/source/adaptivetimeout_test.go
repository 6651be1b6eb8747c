package source

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"fencepost/internal/config"
)

func TestAskASlowManager(t *testing.T) {
	t.Parallel()
	pages := map[string]string{"/cluster": `{"members":[{"name":"a","role":"leader","host":"127.0.0.1","port":5432}]}`, "/history": "[]",
		"/config": "{}", "/patroni": `{"database_system_identifier":"7"}`}
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/cluster" {
			_ = pause(r.Context(), answerLimit+time.Second/2)
		}
		fmt.Fprint(w, pages[r.URL.Path])
	}))
	defer member.Close()
	c := parsed(t, "patroni+"+member.URL)
	c.LoginLimit = 20 * time.Second
	expect(t, "a slow answer", "127.0.0.1:5432", said(Ask(t.Context(), c)))
}

// Each endpoint first gets a short attempt. A slow manager is then followed, and the limit is short again once the manager is quick.
func TestPatienceFollowsTheManager(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var delay atomic.Int64
		store := consul{scripted(func(string) string {
			time.Sleep(time.Duration(delay.Load()))
			return answered("200 OK\r\nX-Consul-Index: 9", "[]")
		})}
		c := config.Source{Endpoints: []string{"a", "b"}, LoginLimit: 15 * time.Second}
		watch := withAdaptiveTimeout(c, func(ctx context.Context, _ int, report Report) error {
			return store.follow(ctx, "x/", func(s snapshot) error {
				var a Answer
				a.Asked = s.asked
				_, err := report(a)
				return err
			})
		})
		delay.Store(int64(6 * time.Second))
		next := []time.Duration{9 * time.Second, 100 * time.Millisecond, time.Minute}
		var lasted []time.Duration
		for attempt := range 4 {
			began := time.Now()
			err := watch(t.Context(), attempt, func(Answer) (Receipt, error) {
				delay.Store(int64(next[0]))
				next = next[1:]
				return Receipt{}, nil
			})
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Error(err)
			}
			lasted = append(lasted, time.Since(began))
		}
		expect(t, "the attempts", "[2s 2s 17.1s 2s]", lasted)
		time.Sleep(2 * time.Minute) // the connections end
	})
}
