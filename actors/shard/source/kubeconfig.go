package source

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"fencepost/internal/config"
	"fencepost/internal/textfile"
)

// serviceAccountDir is where the kubelet mounts a pod's credentials.
const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// kubeAccess holds the address of an API server and the credentials for it, in the terms of a kubeconfig.
type kubeAccess struct {
	cluster   kubeCluster
	user      kubeUser
	namespace string
}

type kubeCluster struct {
	Server     string
	CA         string `yaml:"certificate-authority"`
	CAData     string `yaml:"certificate-authority-data"`
	ServerName string `yaml:"tls-server-name"`
	Insecure   bool   `yaml:"insecure-skip-tls-verify"`
	Proxy      string `yaml:"proxy-url"`
}

type kubeUser struct {
	Token     string
	TokenFile string `yaml:"tokenFile"`
	Cert      string `yaml:"client-certificate"`
	CertData  string `yaml:"client-certificate-data"`
	Key       string `yaml:"client-key"`
	KeyData   string `yaml:"client-key-data"`
	Exec      *kubeExec
	Rest      map[string]any `yaml:",inline"`
}

// kubeconfigEntry is an element of one of a kubeconfig's three lists.
type kubeconfigEntry struct {
	Name    string
	Cluster kubeCluster
	User    kubeUser
	Context struct{ Cluster, User, Namespace string }
}

type kubeconfig struct {
	Current                   string `yaml:"current-context"`
	Clusters, Users, Contexts []kubeconfigEntry
}

// findKubeAccess returns the API server and the credentials from the first of these that applies: the source's kubeconfig, KUBECONFIG, the
// pod's service account, and ~/.kube/config. The service account is skipped if the URL names a context. The parameter account is the
// directory with its files.
func findKubeAccess(c config.Source, env func(string) string, account string) (kubeAccess, error) {
	context := c.Options.Get("context")
	switch {
	case c.Kubeconfig != "":
		return readKubeconfigs([]string{c.Kubeconfig}, context)
	case env("KUBECONFIG") != "":
		return readKubeconfigs(filepath.SplitList(env("KUBECONFIG")), context)
	case env("KUBERNETES_SERVICE_HOST") != "" && context == "":
		namespace, err := textfile.Read(account + "/namespace")
		if err != nil {
			return kubeAccess{}, fmt.Errorf("the pod has no token of a service account (automountServiceAccountToken): %w", err)
		}
		server := "https://" + net.JoinHostPort(env("KUBERNETES_SERVICE_HOST"), cmp.Or(env("KUBERNETES_SERVICE_PORT"), "443"))
		return kubeAccess{kubeCluster{Server: server, CA: account + "/ca.crt"}, kubeUser{TokenFile: account + "/token"}, strings.TrimSpace(string(namespace))}, nil
	}
	return readKubeconfigs([]string{env("HOME") + "/.kube/config"}, context)
}

// readKubeconfigs merges kubeconfig files as kubectl does. Missing files are skipped, and the first file that defines a name or the current
// context wins.
func readKubeconfigs(files []string, context string) (a kubeAccess, err error) {
	var all kubeconfig
	found := false
	for _, file := range files {
		one, err := readKubeconfig(file)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return a, err
		}
		found, context = true, cmp.Or(context, one.Current)
		all.Clusters = append(all.Clusters, one.Clusters...)
		all.Users = append(all.Users, one.Users...)
		all.Contexts = append(all.Contexts, one.Contexts...)
	}
	if !found {
		return a, fmt.Errorf("there is no %s: run in a pod, or give the source a kubeconfig", strings.Join(files, " or "))
	}
	named := func(what string, list []kubeconfigEntry, name string) (e kubeconfigEntry) {
		if i := slices.IndexFunc(list, func(e kubeconfigEntry) bool { return e.Name == name }); i >= 0 {
			return list[i]
		}
		err = cmp.Or(err, fmt.Errorf("the kubeconfig has no %s %q", what, name))
		return e
	}
	chosen := named("context", all.Contexts, context).Context
	a.cluster = named("cluster", all.Clusters, chosen.Cluster).Cluster
	a.namespace = cmp.Or(chosen.Namespace, "default")
	if chosen.User != "" {
		a.user = named("user", all.Users, chosen.User).User
	}
	for _, key := range []string{"auth-provider", "username", "as"} {
		if value := a.user.Rest[key]; value != nil && value != "" {
			return a, fmt.Errorf("the kubeconfig's user has %s, which is not supported: use a token, a certificate or exec", key)
		}
	}
	return a, err
}

func readKubeconfig(file string) (k kubeconfig, err error) {
	text, err := textfile.Read(file)
	if err != nil {
		return k, err
	}
	if yaml.Unmarshal(text, &k) != nil { // The parser's error is left out, because it may quote a token.
		return k, fmt.Errorf("%s is not a kubeconfig: kubectl config view says why", file)
	}
	beside := func(paths ...*string) {
		for _, path := range paths {
			if *path != "" && !filepath.IsAbs(*path) {
				*path = filepath.Dir(file) + "/" + *path
			}
		}
	}
	for i := range k.Clusters {
		beside(&k.Clusters[i].Cluster.CA)
	}
	for i := range k.Users {
		u := &k.Users[i].User
		beside(&u.TokenFile, &u.Cert, &u.Key)
		if u.Exec != nil && strings.Contains(u.Exec.Command, "/") {
			beside(&u.Exec.Command)
		}
	}
	return k, nil
}

// newClient returns an HTTP client for the API server. tokenCache keeps the token of the kubeconfig's exec program, so that the token
// outlives the client.
func (a kubeAccess) newClient(tokenCache *execTokenCache) (*web, error) {
	if u, err := url.Parse(a.cluster.Server); err != nil || u.Scheme != "https" && u.Scheme != "http" || u.User != nil {
		return nil, errors.New("the kubeconfig's server must be a URL such as https://host:6443")
	}
	secure, err := a.tlsConfig()
	if err != nil {
		return nil, err
	}
	w := webAt(strings.TrimSuffix(a.cluster.Server, "/"), secure, kubeRequestTimeout)
	w.transport.MaxIdleConnsPerHost = 4
	w.transport.Proxy, err = a.cluster.proxy()
	if err != nil {
		return nil, err
	}
	w.transport.OnProxyConnectResponse = explainProxyRefusal
	switch u := a.user; {
	case strings.HasPrefix(w.base, "http:"): // like kubectl, send no secret without TLS
	case u.TokenFile != "":
		w.bearer = func() (string, error) { // read each time, because the kubelet replaces the file
			token, err := textfile.Read(u.TokenFile)
			return strings.TrimSpace(string(token)), err
		}
	case u.Token != "":
		w.bearer = func() (string, error) { return u.Token, nil }
	case u.Exec != nil:
		w.bearer = func() (string, error) { return tokenCache.get(u.Exec) }
	}
	return w, nil
}

// proxy chooses the HTTP proxy as kubectl does: proxy-url if it is set, and otherwise HTTPS_PROXY or HTTP_PROXY unless NO_PROXY lists the
// server.
func (c kubeCluster) proxy() (func(*http.Request) (*url.URL, error), error) {
	if c.Proxy == "" {
		return http.ProxyFromEnvironment, nil
	}
	proxy, err := url.Parse(c.Proxy)
	if err != nil || proxy.Host == "" { // The URL is not quoted, because it may hold a password.
		return nil, errors.New("the kubeconfig's proxy-url must be a URL such as http://host:3128")
	}
	return http.ProxyURL(proxy), nil
}

// explainProxyRefusal returns an error that names the proxy if the proxy refuses a CONNECT. The error of net/http is a bare "Forbidden",
// which reads like an answer of the API server.
func explainProxyRefusal(_ context.Context, proxy *url.URL, _ *http.Request, response *http.Response) error {
	if response.StatusCode == http.StatusOK {
		return nil
	}
	return fmt.Errorf("the proxy %s answered %s", proxy.Host, response.Status)
}

func (a kubeAccess) tlsConfig() (_ *tls.Config, err error) {
	read := func(what, data, file string) (pem []byte) {
		var failed error
		if data != "" {
			pem, failed = base64.StdEncoding.DecodeString(data)
			if failed == nil {
				pem, failed = textfile.Decode(pem) // kubectl embeds a file as it is
			}
		} else if file != "" {
			pem, failed = textfile.Read(file)
		}
		if failed != nil {
			err = fmt.Errorf("%s for Kubernetes: %w", what, failed)
		}
		return pem
	}
	ca := read("certificate-authority", a.cluster.CAData, a.cluster.CA)
	cert, key := read("client-certificate", a.user.CertData, a.user.Cert), read("client-key", a.user.KeyData, a.user.Key)
	if err != nil {
		return nil, err
	}
	secure := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: a.cluster.ServerName, InsecureSkipVerify: a.cluster.Insecure}
	if ca != nil {
		secure.RootCAs = x509.NewCertPool()
		if !secure.RootCAs.AppendCertsFromPEM(ca) {
			return nil, errors.New("certificate-authority for Kubernetes holds no certificate")
		}
	}
	if cert != nil {
		pair, err := tls.X509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("client-certificate for Kubernetes: %w", err)
		}
		secure.Certificates = []tls.Certificate{pair}
	}
	return secure, nil
}
