package web

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/admin"
	"fencepost/actors/admin/ask"
	"fencepost/actors/admin/show"
	"fencepost/actors/shard/election"
	notices "fencepost/actors/shard/source"
	"fencepost/internal/config"
	"fencepost/internal/loglimit"
)

// webhook serves POST /sources/{shard}: a notice from a script (docs/managers.md).
type webhook struct {
	ops admin.ProcessControl
	log zerolog.Logger
	// Wrong secrets have a quota of their own, so that a stranger cannot shut the manager out.
	wrong quota
	right sync.Map // *quota by shard

	wrongLine, unfollowedLine loglimit.SyncLimiter
}

const (
	wrongPerSecond   = 5
	noticesPerSecond = 50
	maxNotice        = 4 << 10
	noticeLimit      = 5 * time.Second
	spreadLimit      = 2 * time.Second
)

// quota counts events in fixed windows.
type quota struct {
	mu    sync.Mutex // guards the rest; nothing is called while it is held
	began time.Time
	used  int
}

func (q *quota) allow(most int, window time.Duration) bool { return q.hasRoom(most, window, true) }

// hasRoom reports whether one more event fits, and counts it if take is set.
func (q *quota) hasRoom(most int, window time.Duration, take bool) bool {
	now := time.Now()
	q.mu.Lock()
	defer q.mu.Unlock()
	if now.Sub(q.began) >= window {
		q.began, q.used = now, 0
	}
	fits := q.used < most
	if fits && take {
		q.used++
	}
	return fits
}

// authorized compares digests, which have one length. A shard without a webhook looks like a wrong secret.
func (h *webhook) authorized(r *http.Request, shard string) (ok bool) {
	var secret config.Secret
	if s := h.ops.Config().Shards[shard]; s != nil {
		for _, c := range s.Sources {
			if c.Manager == config.Webhook {
				secret = c.Secret
			}
		}
	}
	given := sha256.Sum256([]byte(r.Header.Get("Authorization")))
	for _, valid := range []string{secret.Reveal(), secret.Old()} {
		want := sha256.Sum256([]byte("Bearer " + valid))
		ok = subtle.ConstantTimeCompare(given[:], want[:]) == 1 && valid != "" || ok
	}
	return ok
}

func (h *webhook) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	status, text := h.serve(w, r)
	if status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "1")
		w.Header().Set("Connection", "close")
	}
	plain(w, status, text+"\n")
}

func (h *webhook) serve(w http.ResponseWriter, r *http.Request) (status int, text string) {
	name := r.PathValue("shard")
	if !h.authorized(r, name) {
		if _, due := h.wrongLine.ShouldLog(time.Now()); due {
			h.log.Warn().Str("from", r.RemoteAddr).Msg("webhook: wrong secret")
		}
		if !h.wrong.allow(wrongPerSecond, time.Second) {
			return http.StatusTooManyRequests, "too many requests"
		}
		return http.StatusUnauthorized, "the secret is wrong, or the shard has no webhook"
	}
	if q, _ := h.right.LoadOrStore(name, &quota{}); !q.(*quota).allow(noticesPerSecond, time.Second) {
		return http.StatusTooManyRequests, "too many requests"
	}
	ctx, cancel := context.WithTimeout(r.Context(), noticeLimit)
	defer cancel()
	notice, err := notices.ReadWebhook(ctx, http.MaxBytesReader(w, r.Body, maxNotice))
	if err != nil {
		return http.StatusBadRequest, err.Error()
	}
	refs, reply := h.ops.Shards(), make(chan notices.Receipt, 1)
	if i := slices.IndexFunc(refs, func(r ask.ShardRef) bool { return r.Name == name }); i >= 0 {
		h.ops.System().Root.Send(refs[i].PID, &notices.Named{Source: config.Webhook, Notice: notice, Reply: reply})
	}
	receipt, ok := ask.AwaitReply(ctx, reply)
	switch {
	case !ok:
		return http.StatusServiceUnavailable, show.ShardTimeoutMessage
	case receipt.Rejected != "":
		return http.StatusConflict, receipt.Rejected
	}
	return h.spread(ctx, name, notice, receipt)
}

// spread passes a recorded notice to the other processes on this port and waits for its file. 200 says that all of them follow it.
func (h *webhook) spread(ctx context.Context, name string, notice election.Notice, receipt notices.Receipt) (status int, text string) {
	status, text = http.StatusOK, receipt.State
	if why := receipt.Refusal(); why != "" {
		status, text = http.StatusAccepted, why
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), spreadLimit) // also for a sender that does not wait
	defer cancel()
	for _, o := range h.ops.ContactPeerProcesses(ctx, name, notice.ToRecord()) {
		if o.RefusalReason != "" {
			status, text = http.StatusAccepted, text+"; "+o.String()+" on the same port does not follow it: "+o.RefusalReason
			if _, due := h.unfollowedLine.ShouldLog(time.Now()); due {
				h.log.Warn().Str("shard", name).Int("pid", o.PID).Str("reason", o.RefusalReason).Msg("webhook: another process on this port does not follow the notice")
			}
		}
	}
	if k := receipt.Keeping; k != nil {
		select {
		case <-k.Done:
		case <-ctx.Done():
		}
		select {
		case <-k.Done:
			if k.Err != nil {
				text += "; a restart would forget it: " + k.Err.Error()
			}
		default:
			text += "; a restart would forget it: its file is not written yet"
		}
	}
	return status, text
}
