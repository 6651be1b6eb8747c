package hba

import (
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// disk is Files in memory.
type disk map[string]string

func (d disk) Read(name string) ([]byte, error) {
	if text, ok := d[name]; ok {
		return []byte(text), nil
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}

func (d disk) List(dir string) (names []string, err error) {
	for name := range d {
		if path.Dir(name) == dir {
			names = append(names, path.Base(name))
		}
	}
	slices.Sort(names)
	return names, nil
}

var own = []netip.Prefix{netip.MustParsePrefix("192.168.7.5/24"), netip.MustParsePrefix("::1/128")}

// TestRules: rules as in PostgreSQL's manual, and who is met by which.
func TestRules(t *testing.T) {
	files := disk{"/etc/hba": `# TYPE  DATABASE        USER            ADDRESS                 METHOD
local   all             postgres                                peer map=os
local   all             all                                     md5 # a comment
host    "all"           all             0.0.0.0/0               reject
host    app,"odd name", last  eve       127.0.0.1/32            reject
host    sameuser        all             127.0.0.1       255.0.0.0  scram-sha-256
hostssl all             @admins         samenet                 cert clientname=DN
hostssl app             all             samenet                 scram-sha-256 clientcert=verify-ca
host    "/^db\d{2,4}$"  /^a             ::1/128                 password
hostgssenc all          all             all                     trust
hostnossl \
        replication     all             all                     trust
include_if_exists nothing
include_dir more
`, "/etc/admins": "root, \"the boss\"\n# nobody else\nadam", "/etc/more/1.conf": "host lastly all samehost trust\n", "/etc/more/2.txt": "nonsense"}
	rules, problems := Parse("/etc/hba", files, own)
	if problems != nil {
		t.Fatal(problems)
	}
	for _, c := range []struct{ who, want string }{
		{"postgres app", "peer (/etc/hba:2)"}, {"app app", "md5 (/etc/hba:3)"},
		{"x all 10.0.0.1", "reject (/etc/hba:4)"}, {"eve app 127.0.0.1", "reject (/etc/hba:5)"}, {"eve odd·name ::ffff:127.0.0.1", "reject (/etc/hba:5)"},
		{"eve last 127.0.0.1", "reject (/etc/hba:5)"}, {"eve other 127.0.0.1", "-"}, {"app app 127.9.0.1", "scram-sha-256 (/etc/hba:6)"}, {"app x 127.9.0.1", "-"},
		{"the·boss x 192.168.7.9 tls", "cert (/etc/hba:7)"}, {"the·boss x 192.168.7.9", "-"}, {"adam x 192.168.7.9 tls", "cert (/etc/hba:7)"},
		{"joe app 192.168.7.9 tls", "scram-sha-256 (/etc/hba:8)"}, {"joe app 192.168.8.9 tls", "-"},
		{"al db12 ::1", "password (/etc/hba:9)"}, {"al db1 ::1", "-"}, {"bo db12 ::1", "-"}, {"al lastly 192.168.7.5", "trust (/etc/more/1.conf:1)"}, {"al lastly 192.168.7.6", "-"},
		{"al replication 10.0.0.1", "-"},
	} {
		f := strings.Fields(c.who)
		client := Client{User: strings.ReplaceAll(f[0], "·", " "), Database: strings.ReplaceAll(f[1], "·", " "), TLS: len(f) == 4}
		if len(f) > 2 {
			client.Addr = netip.MustParseAddr(f[2])
		}
		got := "-"
		if r := rules.Find(client); r != nil {
			got = r.String()
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.who, got, c.want)
		}
	}
	if r := rules.All()[5]; !r.DN || r.ClientCert != "verify-full" || rules.All()[0].Map != "os" {
		t.Errorf("%+v", r)
	}
}

// A mistake is named with its line, and all of them at once.
func TestMistakes(t *testing.T) {
	for line, want := range map[string]string{
		"hosts all all all trust":                                   "type must be one of",
		"local":                                                     "before its databases",
		"local all":                                                 "before its users",
		"local all all":                                             "before its method",
		"host all all all":                                          "before its method",
		"host all all":                                              "before its address",
		"host all all trust":                                        `"trust" is not an address`,
		"host all all example.com trust":                            "host names",
		"host all all 10.0.0.0/33 trust":                            "not an address with a prefix length",
		"host all all 10.0.0.0 255.0.255.0 md5":                     "not a mask",
		"host all all 10.0.0.0 trust":                               "not a mask",
		"host all all ::1 255.0.0.0 trust":                          "not a mask",
		"host all,all all a,b trust":                                "only one address",
		"local all all trusted":                                     `no method "trusted"`,
		"local all all md5 pamservice=x":                            "no option",
		"local all all ldap ldaptls=true":                           "0 or 1",
		strings.Repeat("include hba\n", 20):                         "include each other",
		"local all all ldap ldapprefix=cn=":                         "ldapserver or ldapurl",
		"local all all ldap ldapserver=a":                           "needs ldapbasedn",
		"local all all ldap ldapserver=a ldapprefix=x ldapbasedn=y": "cannot be used together",
		"local all all ldap ldapserver=a ldapbasedn=y ldapsearchattribute=a ldapsearchfilter=b": "cannot be used together",
		"local all all ldap ldapserver=a ldapbasedn=y ldapport=x":                               "must be a port",
		"local all all ldap ldapserver=a ldapbasedn=y ldapscheme=https":                         "ldap or ldaps",
		"local all all ldap ldapurl=https://x/y":                                                "must have the form ldap://",
		"local all all ldap ldapurl=ldap://x/y?uid?all":                                         "base, one or sub",
		"local all all ldap ldaptls=1 ldapurl=ldaps://x/y":                                      "TLS already",
		"local all all ldap map=x ldapurl=ldaps://x/y":                                          "map works with",
		"local all all md5 ldapserver=a":                                                        "no option",
		"local all all cert":                                                                    "only for hostssl connections",
		"local samerole all trust":                                                              "only the server knows",
		"local all +staff trust":                                                                "only the server knows",
		"local /( all trust":                                                                    "regular expression",
		"local all all trust map":                                                               "name=value",
		"local all all trust map=x":                                                             "map works with",
		"local all all md5 clientcert=verify-ca":                                                "hostssl",
		"hostssl all all all cert clientcert=verify-ca":                                         "clientcert must be",
		"hostssl all all all cert clientname=X":                                                 "CN or DN",
		"local all all md5 colour=red":                                                          `no option "colour"`,
		"local all @nobody trust":                                                               "cannot read /etc/nobody: file does not exist",
		"hostssl all all all trust @empty":                                                      "is not an option",
		"local all all @empty":                                                                  "there is no method",
		"include nothing":                                                                       "cannot read /etc/nothing",
		"include hba":                                                                           "include each other",
		"local all @circle trust":                                                               "include each other",
		"include":                                                                               "one name",
	} {
		_, problems := Parse("/etc/hba", disk{"/etc/hba": line, "/etc/empty": "#", "/etc/circle": "@circle"}, own)
		if len(problems) == 0 || !strings.Contains(problems[0].Error(), want) || !strings.HasPrefix(problems[0].Error(), "/etc/") {
			t.Errorf("%s: %v, want %q", line, problems, want)
		}
	}
	if _, problems := Parse("h", disk{"h": "x\n\nlocal all all trust\nlocal\n"}, nil); fmt.Sprint(problems) != `[h:1: the type must be one of local, host, hostssl, hostnossl, hostgssenc, hostnogssenc, not "x" h:4: the line ends before its databases]` {
		t.Errorf("%v", problems)
	}
}

// A method that cannot be offered rejects the clients of its line: none of them goes on to the next.
func TestMethodsOfServers(t *testing.T) {
	for method, want := range map[string]string{"gss include_realm=0": "not support GSSAPI", "peer": "only for local connections", "ident map=m": "only for local connections"} {
		rules, problems := Parse("h", disk{"h": "host all all all " + method + "\nhost all all all trust"}, nil)
		if r := rules.Find(Client{Addr: netip.IPv6Loopback()}); problems != nil || r.Method != Reject || !strings.Contains(r.Instead, want) {
			t.Errorf("%s: %v, %v", method, r, problems)
		}
	}
}

func TestDirectoryOptions(t *testing.T) {
	for options, want := range map[string]LDAP{
		`ldapserver="a b" ldapprefix="cn=" ldapsuffix=", dc=x" ldaptls=1`: {Servers: []string{"a", "b"}, Port: 389, StartTLS: true, Prefix: "cn=", Suffix: ", dc=x", Filter: "(uid=$username)", Scope: "sub", affixed: true},
		`ldapserver=[::1] ldapprefix=""`:                                  {Servers: []string{"::1"}, Port: 389, Filter: "(uid=$username)", Scope: "sub", affixed: true},
		`ldapsearchfilter=(a=$username) ldapbasedn=dc=x ldapurl=ldap://a`: {Servers: []string{"a"}, Port: 389, BaseDN: "dc=x", Filter: "(a=$username)", Scope: "base"},
		`"ldapurl=ldap:///dc=x?cn,mail?SUBTREE??x-a=1"`:                   {Port: 389, BaseDN: "dc=x", Filter: "(cn=$username)", Scope: "sub", attribute: "cn"},
		`ldapserver=a ldapbasedn="dc=x, dc=y" ldapsearchattribute=cn`:     {Servers: []string{"a"}, Port: 389, BaseDN: "dc=x, dc=y", Filter: "(cn=$username)", Scope: "sub", attribute: "cn"},
		`"ldapurl=ldaps://a/dc=x,dc=y??sub?(%26(a=b)(uid=$username))"`:    {Servers: []string{"a"}, Port: 636, Secure: true, BaseDN: "dc=x,dc=y", Filter: "(&(a=b)(uid=$username))", Scope: "sub"},
		`ldapurl=ldap://a:1/dc=x?cn`:                                      {Servers: []string{"a"}, Port: 1, BaseDN: "dc=x", Filter: "(cn=$username)", Scope: "base", attribute: "cn"},
	} {
		rules, problems := Parse("h", disk{"h": "local all all ldap " + options}, nil)
		if len(problems) != 0 {
			t.Errorf("%s: %v", options, problems)
		} else if got := *rules.All()[0].LDAP; !reflect.DeepEqual(got, want) {
			t.Errorf("%s:\n got %+v\nwant %+v", options, got, want)
		}
	}
}

func TestMaps(t *testing.T) {
	m, problems := ParseMaps("ident", disk{"ident": `os root postgres
os /^(.*)@example\.com$ \1
os /^(.*)@staff$ "/^\1_"
os chief all
cert "CN=a b" ab
`})
	if problems != nil || !m.Has("os") || m.Has("so") {
		t.Fatal(problems)
	}
	for _, c := range []struct {
		of, system, user string
		want             bool
	}{
		{"os", "root", "postgres", true}, {"os", "root", "root", false}, {"os", "postgres", "postgres", false}, {"", "ann", "ann", true}, {"", "ann", "bob", false}, {"", "", "", false},
		{"os", "ann@example.com", "ann", true}, {"os", "ann@example.com", "bob", false}, {"os", "ann@example.org", "ann", false},
		{"os", "ann@staff", "ann_1", true}, {"os", ".@staff", "x_1", false}, {"os", "chief", "anybody", true}, {"cert", "CN=a b", "ab", true}, {"none", "root", "postgres", false},
	} {
		if got := m.Allows(c.of, c.system, c.user); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
	for line, want := range map[string]string{"os root": "three words", "os a,b c": "three words", "os x +y": "only the server knows", `os /x \1`: "no parentheses", "os /( x": "regular expression"} {
		if _, problems := ParseMaps("ident", disk{"ident": line}); len(problems) != 1 || !strings.Contains(problems[0].Error(), want) {
			t.Errorf("%s: %v", line, problems)
		}
	}
}

// FuzzRules: no file brings the parser down, and each rule names the file that it was read from. A file without rules is valid,
// because removing the last user's access must not make a reload fail.
func FuzzRules(f *testing.F) {
	for _, seed := range []string{"local all all trust", "host a,\"b\"\"c\" /^x$ 10.0.0.0 255.0.0.0 scram-sha-256 # x", "hostssl all @f ::1/0 cert map=m \\\n clientname=DN", "include f\ninclude_dir .",
		`host all all all ldap ldapurl="ldap://h:1/b?a?sub?f" ldapbinddn=x`, ""} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		files := disk{"hba": text, "f": text}
		rules, _ := Parse("hba", files, own)
		for _, rule := range rules.All() {
			file, _, _ := strings.Cut(rule.At, ":")
			if _, exists := files[file]; !exists {
				t.Errorf("a rule is at %q", rule.At)
			}
		}
		rules.Find(Client{User: "all", Database: "all", Addr: netip.MustParseAddr("10.0.0.1")})
	})
}

// FuzzMaps: every file is parsed or refused, and only a map that the file has lets a user in.
func FuzzMaps(f *testing.F) {
	f.Add(`m /^(.*)@x$ \1`, "a@x", "a")
	f.Add("m \"/^CN=(.*),O=x$\" /^\\1_[a-z]+$ # x\nn root all\ninclude_if_exists g", "CN=a,O=x", "a_b")
	f.Fuzz(func(t *testing.T, text, system, user string) {
		if m, problems := ParseMaps("f", disk{"f": text}); len(problems) == 0 && m.Allows("m", system, user) && !m.Has("m") {
			t.Error("allowed by a map that does not exist")
		}
	})
}

func TestMistakesQuoteNoPassword(t *testing.T) {
	for end, want := range map[string]string{
		"ldap ldapbindpasswd=open sesame":        "needs double quotes",
		"ldap ldapbindpasswd=open,sesame=1":      "no option",
		"ldap ldapbindpasswd=open @sesame":       "cannot read",
		"ldap ldapbindpasswd = sesame":           `"ldapbindpasswd" is not an option`,
		"ldap ldapbindpassword=open sesame":      `no option "ldapbindpassword"`,
		"ldap ldapport=x ldapbindpasswd=sesame":  `not "x"`,
		`ldap ldapport="1 ldapbindpasswd=sesame`: "must be a port",
		"ldap\nldapbindpasswd=sesame":            "h:2: the type",
		"ldapbindpasswd=sesame":                  "no method",
		"ldap ldapurl=ldpa://me:sesame@a/dc=x":   "must have the form",
	} {
		_, problems := Parse("h", disk{"h": "host all all all " + end}, nil)
		if got := fmt.Sprint(problems); strings.Contains(got, "sesame") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", end, got, want)
		}
	}
}
