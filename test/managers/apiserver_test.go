//go:build managers

package managers

import (
	"cmp"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"fencepost/soak/rig/product"
	"fencepost/soak/rig/program"
	"fencepost/soak/rig/relay"
	"fencepost/soak/rig/testcert"
)

// apiServer is a real Kubernetes API server on its own etcd. There is no kubelet: pods are plain objects.
type apiServer struct {
	*program.Process
	addr, ca string
	client   *http.Client
}

const rootToken = "root"

func newAPIServer(t *testing.T) *apiServer {
	r, authority := newRig(t), testcert.New(t)
	stores, _ := r.etcd(1)
	pair := authority.Issue("localhost", nil)
	s := &apiServer{addr: free(), ca: r.write("ca.crt", "%s", get(os.ReadFile(authority.CA))),
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority.Pool}}}}
	r.write("tls.crt", "%s", get(os.ReadFile(pair.Cert)))
	r.write("tls.key", "%s", get(os.ReadFile(pair.Key)))
	r.write("tokens", "%s,root,root,system:masters\n", rootToken)
	r.as = nil // the servers' account may not reach the folder of the tools
	s.Process = r.start("apiserver", "%s --etcd-servers http://%s --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port %s --endpoint-reconciler-type none"+
		" --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --authorization-mode RBAC --service-cluster-ip-range 192.0.2.0/24"+
		" --service-account-issuer https://localhost --service-account-key-file tls.crt --service-account-signing-key-file tls.key --disable-admission-plugins ServiceAccount",
		get(exec.LookPath("kube-apiserver")), stores[0], port(s.addr))
	r.until("the API server", func() bool { must(s.Alive()); _, err := s.try("GET", "/readyz", "", ""); return err == nil })
	return s
}

func (s *apiServer) open(method, path, format, body string) (*http.Response, error) {
	request := get(http.NewRequest(method, "https://"+s.addr+path, strings.NewReader(body)))
	request.Header = http.Header{"Authorization": {"Bearer " + rootToken}, "Content-Type": {"application/" + format}}
	return s.client.Do(request)
}

func (s *apiServer) try(method, path, format, body string) ([]byte, error) {
	response, err := s.open(method, path, format, body)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s", method, path, text)
	}
	return text, err
}

// create takes YAML, patch a merge patch.
func (s *apiServer) create(path, format string, args ...any) []byte {
	return get(s.try("POST", path, "yaml", fmt.Sprintf(format, args...)))
}

func (s *apiServer) patch(path, format string, args ...any) {
	get(s.try("PATCH", path, "merge-patch+json", fmt.Sprintf(format, args...)))
}

func (s *apiServer) kubeconfig(addr, user string) string {
	return fmt.Sprintf(`{current-context: kind-kind, contexts: [{name: kind-kind, context: {cluster: c, user: u}}],
  clusters: [{name: c, cluster: {server: "https://%s", certificate-authority: %s}}], users: [{name: u, user: %s}]}`, addr, s.ca, user)
}

// release is the chart, installed in a namespace of its own beside that of the servers.
type release struct {
	*rig
	api       *apiServer
	namespace string       // of the servers
	way       *relay.Relay // from Fencepost to the API server
	url       string       // the source in the chart's settings
	tokens    int
}

// install creates all objects of the chart, so Fencepost has the rights that the chart gives and no others.
func (s *apiServer) install(t *testing.T, kind string) *release {
	c := &release{rig: newRig(t), api: s, namespace: kind, way: relay.At(free(), s.addr)}
	t.Cleanup(c.way.Close)
	for _, name := range []string{kind, c.home()} {
		s.create("/api/v1/namespaces", "metadata: {name: %s}", name)
	}
	text := string(get(exec.Command("helm", "template", "fencepost", "../../packaging/helm/fencepost", "--namespace", c.home(),
		"--set", "source.cluster=main,source.kind="+kind+",source.namespace="+kind).Output()))
	for document := range strings.SplitSeq(text, "\n---\n") {
		var o struct {
			APIVersion string `yaml:"apiVersion"`
			Kind       string
			Metadata   struct{ Namespace string }
		}
		must(yaml.Unmarshal([]byte(document), &o))
		group := strings.Replace("/apis/"+o.APIVersion, "/apis/v1", "/api/v1", 1)
		s.create(fmt.Sprintf("%s/namespaces/%s/%ss?fieldValidation=Strict", group, cmp.Or(o.Metadata.Namespace, c.home()), strings.ToLower(o.Kind)), "%s", document)
	}
	c.url = regexp.MustCompile(`sources = \["(.*)"\]`).FindStringSubmatch(text)[1]
	must(os.Mkdir(c.dir+"/account", 0o755))
	c.write("account/ca.crt", "%s", get(os.ReadFile(s.ca)))
	c.write("account/namespace", "%s", c.home())
	c.rotate()
	return c
}

func (c *release) home() string { return c.namespace + "-poolers" }

// rotate replaces the service account's token, as the kubelet does, and revokes the one before by deleting the object that it is bound to.
func (c *release) rotate() {
	base := "/api/v1/namespaces/" + c.home()
	c.tokens++
	c.api.create(base+"/secrets", "metadata: {name: token-%d}", c.tokens)
	var issued struct{ Status struct{ Token string } }
	must(json.Unmarshal(c.api.create(base+"/serviceaccounts/fencepost/token", "spec: {boundObjectRef: {apiVersion: v1, kind: Secret, name: token-%d}}", c.tokens), &issued))
	must(os.Rename(c.write("token", "%s", issued.Status.Token), c.dir+"/account/token"))
	if c.tokens > 1 {
		get(c.api.try("DELETE", fmt.Sprintf("%s/secrets/token-%d", base, c.tokens-1), "json", ""))
	}
}

// inPod starts Fencepost with the files and variables of a pod, in a mount namespace of its own.
func (c *release) inPod() *arm {
	if os.Geteuid() != 0 {
		c.Skip("a mount namespace needs root")
	}
	const at = "/var/run/secrets/kubernetes.io"
	c.within = func(argv ...string) []string {
		return append([]string{"env", "KUBECONFIG=", "KUBERNETES_SERVICE_HOST=127.0.0.1", "KUBERNETES_SERVICE_PORT=" + port(c.way.Addr()),
			"unshare", "--mount", "--propagation", "private", "sh", "-ec",
			"mount -t tmpfs run /var/run; mkdir -p " + at + "; ln -s " + c.dir + "/account " + at + `/serviceaccount; exec "$@"`, "pod"}, argv...)
	}
	return c.arm("source", url("%s", c.url))
}

// outside starts Fencepost with a kubeconfig.
func (c *release) outside() *arm {
	return c.arm("source", product.Section{"url": c.url, "kubeconfig": c.write("kubeconfig", "%s", c.api.kubeconfig(c.way.Addr(), "{tokenFile: account/token}"))})
}
