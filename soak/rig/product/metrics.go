package product

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"fencepost/soak/rig/try"
)

// Metrics is one scrape: values by name and labels, as they are written.
type Metrics map[string]float64

// statusClient accepts any certificate, because it only reads from processes that this program has started.
var statusClient = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// Get reads a page of the HTTP server on a connection of its own, which is closed then. It logs in, except for the metrics and the health
// checks.
func (f *Fencepost) Get(ctx context.Context, path string) (_ string, err error) {
	defer try.Catch(&err)
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	req := try.Get(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+f.HTTP+path, nil))
	req.Close = true
	if f.Login != nil && !slices.Contains([]string{"/metrics", "/healthz", "/readyz"}, path) {
		req.URL.User = f.Login
		if f.LoginNeedsTLS {
			req.URL.Scheme = "https"
		}
	}
	resp, err := statusClient.Do(req)
	try.To(err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s of %s: %s", path, f.Name, resp.Status)
	}
	return string(b), err
}

// Metrics reads /metrics.
func (f *Fencepost) Metrics(ctx context.Context) (Metrics, error) {
	text, err := f.Get(ctx, "/metrics")
	if err != nil {
		return nil, err
	}
	return ParseMetrics(text)
}

// ParseMetrics reads Prometheus' text format.
func ParseMetrics(text string) (Metrics, error) {
	m := Metrics{}
	for line := range strings.SplitSeq(text, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		i := strings.LastIndexByte(line, ' ')
		v, err := strconv.ParseFloat(line[i+1:], 64)
		if i < 0 || err != nil {
			return nil, fmt.Errorf("not a metric: %q", line)
		}
		m[line[:i]] = v
	}
	return m, nil
}

// Sum adds up a metric over its labels; with pairs like database="tx" only those that have them all.
func (m Metrics) Sum(name string, pairs ...string) float64 {
	total := 0.0
	for k, v := range m {
		base, labels, _ := strings.Cut(k, "{")
		if base == name && containsAll(labels, pairs) {
			total += v
		}
	}
	return total
}

// By adds up a metric by the values of one of its labels; with pairs as Sum.
func (m Metrics) By(name, label string, pairs ...string) map[string]float64 {
	by := map[string]float64{}
	for k := range m {
		if _, rest, ok := strings.Cut(k, label+`="`); ok && strings.HasPrefix(k, name+"{") {
			value, _, _ := strings.Cut(rest, `"`)
			by[value] = m.Sum(name, append(pairs, label+`="`+value+`"`)...)
		}
	}
	return by
}

// Has reports whether there is such a metric.
func (m Metrics) Has(name string) bool {
	for k := range m {
		if base, _, _ := strings.Cut(k, "{"); base == name {
			return true
		}
	}
	return false
}

// Descriptors is how many files a process has open.
func Descriptors(pid int) (int, error) {
	all, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	return len(all), err
}

func containsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(text, p) })
}
