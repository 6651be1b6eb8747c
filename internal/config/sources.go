package config

import (
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// SourcePolicy says how far a shard follows its sources.
type SourcePolicy string

// The policies.
const (
	SourceObey SourcePolicy = "obey" // a notice takes writes from a host
	SourceHint SourcePolicy = "hint" // a notice causes doubt and probes
)

func (SourcePolicy) words() []string { return []string{"obey", "hint"} }

// The managers and their stores, as a source's URL names them.
const (
	Patroni        = "patroni"
	Stolon         = "stolon"
	PgAutoFailover = "pgautofailover"
	Repmgr         = "repmgr"
	RDS            = "rds"
	CloudNativePG  = "cloudnativepg"
	Webhook        = "webhook"

	Etcd       = "etcd3"
	Consul     = "consul"
	Kubernetes = "kubernetes"
)

// Source is a cluster manager that tells a shard of its primary (docs/managers.md).
type Source struct {
	URL string // as written; it holds no secret

	// The parts of URL.
	Manager   string
	Store     string // "": the manager itself is asked
	HTTPS     bool
	User      string
	Endpoints []string // "host:port"
	Namespace string   // of Kubernetes; "": that of the service account or the kubeconfig
	Path      string   // without slashes at its ends; for RDS the identifier
	Options   url.Values
	Interval  time.Duration // between two questions; 0: the adapter's default

	Secret                    Secret // a password, Consul's token, or the webhook's
	CAFile, CertFile, KeyFile string
	Kubeconfig                string
	Command                   Command // prints credentials for RDS

	LoginLimit time.Duration // server_connect_timeout; only Config.SourcesOf sets it
}

// SourcesOf returns a shard's sources, with the settings of the process that apply to them.
func (c *Config) SourcesOf(s *Shard) []Source {
	sources := slices.Clone(s.Sources)
	for i := range sources {
		sources[i].LoginLimit = c.Fencepost.ServerConnectTimeout
	}
	return sources
}

// sourceForm is what a kind of URL takes.
type sourceForm struct {
	port    string // "": it has no endpoints
	path    string // what the path names; "": it may be absent
	options string
	keys    string // of a table, besides url
}

const (
	tlsKeys     = "secret ca_file cert_file key_file"
	sqlOptions  = "interval sslmode sslrootcert sslcert sslkey"
	kubeOptions = "interval context"
	// leastWebhookSecret makes guessing hopeless at any rate of requests.
	leastWebhookSecret = 16
)

var sourceForms = map[string]sourceForm{
	"patroni":            {"8008", "", "interval no_reads", tlsKeys},
	"patroni+etcd3":      {"2379", "scope", "no_reads group", tlsKeys},
	"patroni+consul":     {"8500", "scope", "no_reads group", tlsKeys},
	"patroni+kubernetes": {"", "scope", kubeOptions + " no_reads scope_label labels use_endpoints group", "kubeconfig"},
	"cloudnativepg":      {"", "cluster", kubeOptions, "kubeconfig"},
	"stolon+etcd3":       {"2379", "cluster", "", tlsKeys},
	"stolon+consul":      {"8500", "cluster", "", tlsKeys},
	"pgautofailover":     {"5432", "", sqlOptions + " formation group", "secret"},
	"repmgr":             {"5432", "", sqlOptions, "secret"},
	"rds":                {"", "cluster or instance", "interval region endpoint", "ca_file credentials_command"},
	"webhook":            {"", "", "", "secret"},
}

var sourceURL = regexp.MustCompile(`^([a-z]+)(?:\+(etcd3|consul|kubernetes))?(?:\+(https?))?(?::(?://(?:([^/?]*)@)?([^/?]*))?([\w./-]*)(?:\?([^@\s]*))?)?$`)

// ParseSource reads a source's URL. rule says what is wrong with it, without quoting it: it may hold a password by mistake.
func ParseSource(text string) (s Source, rule string) {
	const forms = "must be URLs of patroni+http(s), patroni+etcd3, patroni+consul, patroni+kubernetes, cloudnativepg, stolon+etcd3, stolon+consul, " +
		"pgautofailover, repmgr or rds, or webhook (docs/managers.md)"
	m := sourceURL.FindStringSubmatch(text)
	if m == nil {
		return s, forms
	}
	s = Source{URL: text, Manager: m[1], Store: m[2], HTTPS: m[3] == "https", User: m[4], Path: strings.Trim(m[6], "/")}
	form, known := s.form()
	if known && s.OnKubernetes() {
		if s.Namespace, m[5] = m[5], ""; s.User != "" || !kubernetesNames.MatchString(s.Namespace+"/"+s.Path) {
			return s, fmt.Sprintf(`must name the namespace and the %s, as in "%s://databases/orders", or leave the namespace out: "%[2]s:///orders"`, form.path, s.scheme())
		}
	}
	switch {
	case !known, (form.port == "") != (m[5] == ""), m[3] != "" && form.keys != tlsKeys, s.Manager == Webhook && text != Webhook:
		return s, forms
	case strings.Contains(s.User, ":"):
		return s, `must have no password in a URL: write { url = "…", secret = "file:…" }`
	case form.path != "" && s.Path == "":
		return s, "must name the " + form.path + " in a URL of " + s.Manager
	}
	for endpoint := range strings.SplitSeq(m[5], ",") {
		host, port := splitAddr(endpoint)
		if port == "" {
			port = form.port
		}
		if form.port == "" {
			break
		}
		if !isHost(host) || !isPort(port) {
			return s, `must have addresses such as "host:port", separated by commas, in a URL`
		}
		s.Endpoints = append(s.Endpoints, net.JoinHostPort(host, port))
	}
	rule = s.parseOptions(m[7], strings.Fields(form.options))
	return s, rule
}

// kubernetesNames is a namespace, which may be empty, a slash and an object's name.
var kubernetesNames = regexp.MustCompile(`^(?:[a-z0-9][a-z0-9-]{0,62})?/[a-z0-9][a-z0-9.-]{0,252}$`)

// citusGroup is a number as Patroni writes it into names and labels, without leading zeros.
var citusGroup = regexp.MustCompile(`^(?:0|[1-9][0-9]*)$`)

// OnKubernetes reports whether the source is read from Kubernetes' API.
func (s *Source) OnKubernetes() bool { return s.Store == Kubernetes || s.Manager == CloudNativePG }

func (s *Source) scheme() string { return strings.TrimSuffix(s.Manager+"+"+s.Store, "+") }

func (s *Source) form() (sourceForm, bool) {
	form, known := sourceForms[s.scheme()]
	return form, known
}

func (s *Source) parseOptions(query string, known []string) (rule string) {
	var err error
	s.Options, err = url.ParseQuery(query)
	if err != nil || slices.ContainsFunc(sortedKeys(s.Options), func(key string) bool { return !slices.Contains(known, key) }) {
		return fmt.Sprintf("must have no other options than [%s] in this URL of %s", quotedList(known), s.Manager)
	}
	if s.Options.Has("interval") {
		if s.Interval, err = time.ParseDuration(s.Options.Get("interval")); err != nil || s.Interval < 10*time.Millisecond {
			return "must have an interval of 10ms or more"
		}
	}
	if !slices.Contains([]string{"", "true", "false"}, s.Options.Get("use_endpoints")) {
		return "must have true or false as use_endpoints"
	}
	if s.Manager == Patroni && s.Options.Has("group") && !citusGroup.MatchString(s.Options.Get("group")) {
		return "must have the number of a Citus group as group, such as 0 for the coordinator"
	}
	if s.Manager == RDS && !shardName.MatchString(s.Options.Get("region")) {
		return `must name the region, as in "rds:orders?region=eu-west-1"`
	}
	return ""
}

// sourceReader reads and checks the setting sources.
type sourceReader struct{ *reader }

// list decodes a list of URLs, or of tables with url.
func (r sourceReader) list(raw any, at []string) (all []Source) {
	list, ok := elementsOf(raw)
	if !ok {
		r.problem(`must be a list, such as ["patroni+http://10.0.0.1:8008"]`, nil, at...)
	}
	for _, element := range list {
		table, ok := element.(map[string]any)
		if !ok {
			table = map[string]any{"url": element}
		}
		s, rule := r.source(table)
		if rule == "" && slices.ContainsFunc(all, func(o Source) bool { return o.URL == s.URL }) {
			rule = "must name each source once"
		}
		if rule != "" {
			r.problem(rule, nil, at...)
			continue
		}
		all = append(all, s)
	}
	return all
}

func (r sourceReader) source(table map[string]any) (Source, string) {
	text, _ := table["url"].(string)
	s, rule := ParseSource(text)
	for _, key := range sortedKeys(table) {
		if rule == "" && key != "url" {
			rule = r.sourceKey(&s, key, table[key])
		}
	}
	switch old := s.Secret.Old(); {
	case rule != "":
	case s.Manager == Webhook && (len(s.Secret.Reveal()) < leastWebhookSecret || old != "" && len(old) < leastWebhookSecret):
		rule = fmt.Sprintf(`must give the webhook a secret of %d characters or more: { url = "webhook", secret = "file:…" }`, leastWebhookSecret)
	case (s.CertFile == "") != (s.KeyFile == ""):
		rule = "must have cert_file and key_file together"
	case s.CAFile+s.CertFile != "" && !s.HTTPS && s.Manager != RDS:
		rule = "must have +https in a URL that comes with certificates"
	}
	return s, rule
}

func (r sourceReader) sourceKey(s *Source, key string, raw any) (rule string) {
	form, _ := s.form()
	switch known := strings.Fields(form.keys); {
	case !slices.Contains(known, key):
		return fmt.Sprintf("must have only url, %s in a source of %s, not %q", strings.Join(known, ", "), s.Manager, key)
	case key == "secret":
		s.Secret, rule = resolveSecrets(raw, r.secrets)
		return rule
	case key == "credentials_command":
		words, _ := raw.([]any)
		for _, word := range words {
			text, _ := word.(string)
			s.Command = append(s.Command, text)
		}
		if len(s.Command) == 0 || slices.Contains(s.Command, "") {
			return "must have a list of strings as credentials_command: a program and its arguments"
		}
		return ""
	}
	path, _ := raw.(string)
	if _, err := r.secrets.text(path); err != nil {
		return fmt.Sprintf("must have a %s that can be read: %s", key, reason(err))
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(r.path), path)
	}
	*map[string]*string{"ca_file": &s.CAFile, "cert_file": &s.CertFile, "key_file": &s.KeyFile, "kubeconfig": &s.Kubeconfig}[key] = path
	return ""
}

// listsHosts reports whether a source of the shard can stand in for hosts.
func (s *Shard) listsHosts() bool {
	return slices.ContainsFunc(s.Sources, func(s Source) bool { return s.Manager != Webhook })
}

func (r sourceReader) check(c *Config, s *Shard, at []string) {
	if len(s.Sources) > 0 && !s.IsMonitored() {
		r.problem(`must not be set: the shard's hosts have the role "any", so it has no election`, nil, at...)
	}
	for _, source := range s.Sources {
		if source.Manager == Webhook && c.Fencepost.AdminHTTP == "" {
			r.problem("must be set together with admin_http, where the webhook listens", nil, at...)
		}
		if 2*source.Interval > s.SourceTTL {
			r.problem("must have an interval of at most half of source_ttl", nil, at...)
		}
	}
}

func sourceURLs(all []Source) (urls []string) {
	for _, s := range all {
		urls = append(urls, s.URL)
	}
	return urls
}
