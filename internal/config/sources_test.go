package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSources(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]string{
		`"patroni+https://a,[::1]:9/main?interval=1s"`:                  "patroni  true  [a:8008 [::1]:9] main",
		`{ url = "patroni+etcd3://u@a/service/main", secret = "hush" }`: "patroni etcd3 false u [a:2379] service/main",
		`"stolon+consul+https://a/main"`:                                "stolon consul true  [a:8500] main",
		`"pgautofailover://m?formation=f&sslrootcert=/ca"`:              "[m:5432]",
		`"rds:orders?region=eu-west-1&endpoint=http://a:1"`:             "[] orders",
		`"rds:orders"`:        "must name the region",
		`"patroni+etcd3://a"`: "must name the scope",
		`"patroni+kubernetes://a/main?use_endpoints=true"`:         "patroni kubernetes false  [] main",
		`"cloudnativepg:///main?context=x"`:                        "cloudnativepg  false  [] main",
		`"cloudnativepg://main"`:                                   "must name the namespace and the cluster",
		`"cloudnativepg://api:6443/a/main"`:                        "must name the namespace and the cluster",
		`"patroni+kubernetes://u:hush@a/main"`:                     "must name the namespace and the scope",
		`"patroni+kubernetes://a/main?use_endpoints=1"`:            "true or false",
		`"patroni+kubernetes://a/main?group=12"`:                   "patroni kubernetes false  [] main",
		`"patroni+etcd3://a/main?group=0"`:                         "[a:2379] main",
		`"patroni+consul://a/main?group=01"`:                       "number of a Citus group",
		`"patroni+kubernetes://a/main?group="`:                     "number of a Citus group",
		`"stolon+kubernetes://a/main"`:                             "must be URLs",
		`{ url = "cloudnativepg://a/b", kubeconfig = "/no/such" }`: "kubeconfig that can be read",
		`"repmgr://u:hush@a"`:                                      "must have no password",
		`"repmgr://u:1/hush@a"`:                                    "must be URLs",
		`"repmgr://a?password=hush"`:                               "must have no other options",
		`"repmgr://a?interval=20s"`:                                "half of source_ttl",
		`"repmgr://a,"`:                                            "must have addresses",
		`"repmgr://a", "repmgr://a"`:                               "each source once",
		`{ url = "repmgr://a", ca_file = "x" }`:                    "must have only url, secret",
		`{ url = "webhook", secret = "hush" }`:                     "16 characters",
		`{ url = "webhook", secret = "hushhushhushhush" }`:         "hosts: must be set",
		`"zookeeper://a", 7`:                                       "must be URLs",
	} {
		c, err := Parse("f.toml", []byte("[shards.main]\nsources = ["+written+"]\n[databases.app]\nshard = 'main'\n[users.app]\npassword = 'x'"))
		got := fmt.Sprint(err)
		if err == nil {
			s := c.Shards["main"].Sources[0]
			got = fmt.Sprintln(s.Manager, s.Store, s.HTTPS, s.User, s.Endpoints, s.Path, s)
		}
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: %s, want %s", written, got, want)
		}
	}
}
