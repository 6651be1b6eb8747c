package source

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

// longestRetryAfter keeps one wrong header from silencing a source for good.
const longestRetryAfter = 5 * time.Minute

// retryLater is a refusal with which the server has said when to come back.
type retryLater struct {
	cause error
	after time.Duration // positive
}

func (r *retryLater) Error() string { return fmt.Sprintf("%v (Retry-After: %v)", r.cause, r.after) }

func (r *retryLater) Unwrap() error { return r.cause }

// wait is the server's time and up to a quarter more, so that the members of a fleet do not return together.
func (r *retryLater) wait() time.Duration { return r.after + rand.N(r.after/4+1) }

// withRetryAfter returns a refusal as a retryLater if it has a usable Retry-After. As with kubectl, the header counts with the
// statuses 429 and 5xx.
func withRetryAfter(r *refusal) error {
	temporary := r.status == http.StatusTooManyRequests || r.status >= http.StatusInternalServerError
	after := retryAfter(r.header)
	if !temporary || after <= 0 {
		return r
	}
	return &retryLater{cause: r, after: min(after, longestRetryAfter)}
}

// retryAfter reads the header, which holds seconds or a date (RFC 9110, section 10.2.3). It returns 0 if it holds neither.
func retryAfter(header http.Header) time.Duration {
	text := header.Get("Retry-After")
	seconds, err := strconv.ParseUint(text, 10, 31)
	if err == nil || errors.Is(err, strconv.ErrRange) { // A number that is too large is returned as the largest one.
		return time.Duration(seconds) * time.Second
	}
	date, err := http.ParseTime(text)
	if err != nil {
		return 0
	}
	now, err := http.ParseTime(header.Get("Date")) // The date is by the server's clock.
	if err != nil {
		now = time.Now()
	}
	return date.Sub(now)
}
