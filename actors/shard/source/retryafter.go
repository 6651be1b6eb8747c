package source

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"
)

// maxRetryAfter keeps one wrong header from silencing a source for good.
const maxRetryAfter = 5 * time.Minute

// retryAfterError is an HTTP refusal whose Retry-After header says when to try again.
type retryAfterError struct {
	cause error
	after time.Duration // positive
}

func (r *retryAfterError) Error() string {
	return fmt.Sprintf("%v (Retry-After: %v)", r.cause, r.after)
}

func (r *retryAfterError) Unwrap() error { return r.cause }

// jitteredDelay returns the delay that the server asked for plus up to a quarter more, so that the members of a fleet do not retry at the
// same time.
func (r *retryAfterError) jitteredDelay() time.Duration { return r.after + rand.N(r.after/4+1) }

// withRetryAfter returns a refusal as a retryAfterError if it has a usable Retry-After. As with kubectl, the header counts with the
// statuses 429 and 5xx.
func withRetryAfter(r *refusal) error {
	temporary := r.status == http.StatusTooManyRequests || r.status >= http.StatusInternalServerError
	after := parseRetryAfter(r.header)
	if !temporary || after <= 0 {
		return r
	}
	return &retryAfterError{cause: r, after: min(after, maxRetryAfter)}
}

// parseRetryAfter reads the header, which holds seconds or a date (RFC 9110, section 10.2.3). It returns 0 if it holds neither.
func parseRetryAfter(header http.Header) time.Duration {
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
