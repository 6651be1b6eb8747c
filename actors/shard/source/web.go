package source

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/dns"
	"fencepost/internal/guard"
	"fencepost/internal/textfile"
)

// web is the HTTP client of one endpoint. It follows no redirect, which would carry the secret elsewhere.
type web struct {
	transport *http.Transport
	base      string
	header    http.Header
	limit     time.Duration
	bearer    func() (string, error) // gives the token for each request; nil: there is none
}

const (
	maxDocument = 4 << 20
	// handshakeLimit only ends a TLS handshake that has outlived its request, which has a limit of its own.
	handshakeLimit = 2 * time.Minute
)

// newWeb reads the certificates, so that each attempt has the present ones. The caller closes it.
func newWeb(c config.Source, endpoint string) (*web, error) {
	secure := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := textfile.Read(c.CAFile)
		if err != nil {
			return nil, err
		}
		if secure.RootCAs = x509.NewCertPool(); !secure.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s holds no certificate", c.CAFile)
		}
	}
	if c.CertFile != "" {
		cert, err := textfile.Read(c.CertFile)
		if err != nil {
			return nil, err
		}
		key, err := textfile.Read(c.KeyFile)
		if err != nil {
			return nil, err
		}
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			return nil, err
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	if c.HTTPS {
		return webAt("https://"+endpoint, secure, answerLimit), nil
	}
	return webAt("http://"+endpoint, secure, answerLimit), nil
}

func webAt(base string, secure *tls.Config, limit time.Duration) *web {
	if secure != nil && secure.VerifyConnection != nil { // Package http calls it on a goroutine of its own.
		verify := secure.VerifyConnection
		secure = secure.Clone()
		secure.VerifyConnection = func(st tls.ConnectionState) error { return guard.PanicToError(func() error { return verify(st) }) }
	}
	return &web{base: base, header: http.Header{}, limit: limit, transport: &http.Transport{TLSClientConfig: secure,
		DialContext: dialWithin(limit), TLSHandshakeTimeout: handshakeLimit, MaxResponseHeaderBytes: 64 << 10, DisableCompression: true}}
}

// dialWithin returns a function that makes a TCP connection, or fails at its time limit. A slow lookup goes on, and serves the next call.
func dialWithin(limit time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, adaptiveTimeout(ctx, limit))
		defer cancel()
		return dns.Dial(ctx, network, address)
	}
}

func (w *web) close() { w.transport.CloseIdleConnections() }

// refusal is an answer with another status than 200.
type refusal struct {
	status int
	header http.Header
	body   []byte
}

func (r *refusal) Error() string {
	return fmt.Sprintf("status %d: %s", r.status, printable(string(bytes.TrimSpace(r.body))))
}

// Is implements errors.Is.
func (r *refusal) Is(target error) bool {
	return errors.Is(target, errThrottled) && r.status == http.StatusTooManyRequests
}

// refusedWith reports whether err is an answer with that status.
func refusedWith(err error, status int) bool {
	r, ok := errors.AsType[*refusal](err)
	return ok && r.status == status
}

// open sends a request. body is nil, bytes, or a value for JSON. The caller closes the response.
func (w *web) open(ctx context.Context, method, path string, body any) (_ *http.Response, err error) {
	content, raw := body.([]byte)
	if !raw && body != nil {
		if content, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, w.base+path, bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	request.Header = w.header.Clone()
	if w.bearer != nil {
		token, err := w.bearer()
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := w.transport.RoundTrip(request)
	if err != nil || response.StatusCode == http.StatusOK {
		return response, err
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, 4<<10))
	return nil, &refusal{status: response.StatusCode, header: response.Header, body: text}
}

// call reads a whole answer within the limits. into is nil, *[]byte, or a pointer for JSON.
func (w *web) call(ctx context.Context, method, path string, body, into any) (_ http.Header, err error) {
	ctx, cancel := context.WithTimeout(ctx, adaptiveTimeout(ctx, w.limit))
	defer cancel()
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s%s: %w", w.base, path, err)
		}
	}()
	response, err := w.open(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxDocument+1))
	switch raw, ok := into.(*[]byte); {
	case err != nil:
	case len(text) > maxDocument:
		err = fmt.Errorf("the answer is longer than %d bytes", maxDocument)
	case ok:
		*raw = text
	case into != nil:
		err = json.Unmarshal(text, into)
	}
	return response.Header, err
}

// clockOf is the time at the other end. Its Date has whole seconds, so our own clock serves while the two are close.
func clockOf(h http.Header) time.Time {
	if theirs, err := http.ParseTime(h.Get("Date")); err == nil && time.Since(theirs).Abs() > 2*time.Second {
		return theirs.Add(time.Second / 2)
	}
	return time.Now()
}
