package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"fencepost/internal/auth/hba"
	"fencepost/internal/auth/pam"
)

// Again reads anew what the settings refer to (secrets in files, auth_file, rules and maps); the settings themselves stay as they
// were loaded, whatever their file says by now.
func (c *Config) Again() (*Config, error) {
	next, startErr := c.origin.parse(c.Path, []byte(c.source.Reveal()), osSecrets{dir: filepath.Dir(c.Path)})
	next, err := c.reconcileReloaded(next, startErr)
	if err != nil {
		return nil, err
	}
	// A job that fails after the shell has opened its output leaves an empty file.
	for _, empty := range next.emptyFiles {
		wasEmpty := slices.ContainsFunc(c.emptyFiles, func(p Problem) bool { return p.String() == empty.String() })
		if !wasEmpty {
			return nil, &Problems{Path: c.Path, List: []Problem{empty}, mayStart: startErr == nil}
		}
	}
	return next, nil
}

// Changed names the files besides the settings file that are not any more as they were read, with their present state; "" for none. It
// blocks on the disk.
func (c *Config) Changed() string {
	var changed []string
	for _, path := range sortedKeys(c.files) {
		if now := stamp(path); now != c.files[path] {
			changed = append(changed, path+" "+now)
		}
	}
	return strings.Join(changed, ", ")
}

// stamp is what a file looks like from outside, "" if it is not there.
func stamp(path string) string {
	i, err := os.Stat(path)
	if err != nil {
		return ""
	}
	return fmt.Sprintf("(%d bytes, %s)", i.Size(), i.ModTime().Format(time.RFC3339Nano))
}

// noted is a secretSource that remembers the files that were asked for, as they were then, and the variables that were not set.
type noted struct {
	secretSource
	dir   string
	files map[string]string
	unset map[string]bool
}

func (n noted) env(name string) (string, bool) {
	value, isSet := n.secretSource.env(name)
	if !isSet {
		n.unset[name] = true
	}
	return value, isSet
}

func (n noted) note(path string) {
	if !filepath.IsAbs(path) {
		path = filepath.Join(n.dir, path)
	}
	n.files[path] = stamp(path)
}

func (n noted) file(path string) (string, error) { n.note(path); return n.secretSource.file(path) }
func (n noted) text(path string) (string, error) { n.note(path); return n.secretSource.text(path) }
func (n noted) list(path string) ([]string, error) {
	n.note(path)
	return n.secretSource.list(path)
}

// accessFiles are the files of users or rules that a key of [fencepost] leads to, as package hba reads them.
type accessFiles struct {
	r   *reader
	key string
}

func (f accessFiles) Read(path string) ([]byte, error) {
	text, err := f.r.secrets.text(path)
	return []byte(text), err
}

func (f accessFiles) List(dir string) ([]string, error) { return f.r.secrets.list(dir) }

// readAccess reads the files that say who may log in, and how.
func (r *reader) readAccess(c *Config) {
	f := &c.Fencepost
	if f.AuthFile != "" {
		r.readUserlist(c)
	}
	if f.AuthType == AuthLDAP && r.sound("fencepost", "auth_type") {
		r.readDirectory(c)
	}
	if f.AuthType == AuthPAM { // PgBouncer's service, so that its file in pam.d goes on working
		c.Rules, _ = hba.Parse("auth_type", oneFile("local all all pam pamservice=pgbouncer\nhost all all all pam pamservice=pgbouncer"), nil)
		if !pam.Built {
			r.problem("cannot be used: "+pam.ErrNotBuilt.Error(), string(AuthPAM), "fencepost", "auth_type")
		}
	}
	if f.AuthType != AuthHBA || !r.sound("fencepost", "auth_type") {
		return
	}
	if f.AuthHBAFile == "" {
		r.problem(`must be set: auth_type is "hba"`, nil, "fencepost", "auth_hba_file")
		return
	}
	var problems []error
	if f.AuthIdentFile != "" {
		c.Maps, problems = hba.ParseMaps(f.AuthIdentFile, accessFiles{r, "auth_ident_file"})
		r.accessProblems("auth_ident_file", problems)
	}
	c.Rules, problems = hba.Parse(f.AuthHBAFile, accessFiles{r, "auth_hba_file"}, ownNetworks())
	for _, rule := range c.Rules.All() {
		if rule.Method == hba.PAM && !pam.Built {
			problems = append(problems, fmt.Errorf("%s: the method pam cannot be used: %w", rule.At, pam.ErrNotBuilt))
		}
	}
	r.accessProblems("auth_hba_file", problems)
	r.warnOfRules(c)
}

// warnOfRules names the rules that admit nobody. They are no errors, because removing somebody's access can leave them so.
func (r *reader) warnOfRules(c *Config) {
	const refused = "; the logins that this line matches are refused"
	warn := func(rule string) { r.warn(rule, nil, "fencepost", "auth_hba_file") }
	if len(c.Rules.All()) == 0 {
		warn(c.Fencepost.AuthHBAFile + ": there is no rule, so every login is refused")
	}
	for i, rule := range c.Rules.All() {
		if rule.Instead != "" {
			warn(rule.At + ": " + rule.Instead + refused)
		}
		if rule.LDAP != nil && looksLikeReference(rule.LDAP.BindPassword) {
			r.warnOfReferenceLikePassword(rule.LDAP.BindPassword, rule.At+": "+literalSecretRule, "fencepost", "auth_hba_file")
		}
		if rule.Map != "" && !c.Maps.Has(rule.Map) {
			warn(fmt.Sprintf("%s: there is no map %q in auth_ident_file%s", rule.At, rule.Map, refused))
		}
		for _, entry := range rule.EmptyFiles() {
			warn(fmt.Sprintf("%s: %q contains no name, so it matches no login", rule.At, entry))
			if guardsAgainst(rule, c.Rules.All()[i+1:]) {
				const waits = "the file has become empty, which would let its users pass this rule; if you want that, run RELOAD"
				r.emptyFiles = append(r.emptyFiles, newProblem(waits, entry, []string{"fencepost", "auth_hba_file"}))
			}
		}
	}
}

// guardsAgainst reports whether the clients of a rule could get in more easily without it.
func guardsAgainst(rule hba.Rule, later []hba.Rule) bool {
	trusts := func(r hba.Rule) bool { return r.Method == hba.Trust }
	return rule.Method == hba.Reject || !trusts(rule) && slices.ContainsFunc(later, trusts)
}

// readDirectory makes the rule of auth_type "ldap", for all clients.
func (r *reader) readDirectory(c *Config) {
	options := strings.ReplaceAll(c.Fencepost.AuthLDAPOptions, "\n", " ")
	problems := []error{errors.New(`must be set: auth_type is "ldap"`)}
	if options != "" {
		for _, kind := range []string{"local all all ldap ", "host all all all ldap "} {
			var rules *hba.Rules
			rules, problems = hba.Parse("options", oneFile(kind+options), nil)
			c.Rules = c.Rules.And(rules)
		}
	}
	for _, p := range problems {
		r.problem(strings.TrimPrefix(p.Error(), "options:1: "), nil, "fencepost", "auth_ldap_options")
	}
}

// oneFile is rules that are in no file.
type oneFile string

func (f oneFile) Read(string) ([]byte, error)   { return []byte(f), nil }
func (f oneFile) List(string) ([]string, error) { return nil, fs.ErrNotExist }

func (r *reader) accessProblems(key string, problems []error) {
	for _, p := range problems {
		r.problem(p.Error(), nil, "fencepost", key)
	}
}

// ownNetworks are this machine's addresses with their networks.
func ownNetworks() (all []netip.Prefix) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil // samehost and samenet let nobody in
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p)
		}
	}
	return all
}

// Lookup is how users are looked up on a server who are not in the settings.
type Lookup struct {
	User     string // who asks (auth_user)
	Password Secret // that user's; not set: the server must ask for none
	Query    string // auth_query
	Database *Database
	DBName   string // auth_dbname, also where it names no database
}

// Lookup returns how users of a database are looked up. false: they are not. For a name that is no database it is that of another one, so
// that the client waits as long for its answer.
func (c *Config) Lookup(database string) (l Lookup, ok bool) {
	f := &c.Fencepost
	db, found := c.Database(database)
	if !found && f.AuthDBName == "" {
		if IsConsole(database) {
			return l, false
		}
		for _, name := range sortedKeys(c.Databases) {
			if d := c.Databases[name]; name != "*" && cmp.Or(d.AuthUser, f.AuthUser) != "" {
				db = d
				break
			}
		}
	}
	l = Lookup{User: f.AuthUser, Query: f.AuthQuery, Database: db}
	at := f.AuthDBName
	if db != nil {
		l.User, l.Query, at = cmp.Or(db.AuthUser, l.User), cmp.Or(db.AuthQuery, l.Query), cmp.Or(db.AuthDBName, at)
	}
	if l.DBName = at; at != "" {
		l.Database, _ = c.Database(at)
	}
	if l.User == "" || l.Database == nil {
		return l, false
	}
	if u := c.Users[l.User]; u != nil && u.serverLoginSecret().logsIn() {
		l.Password = u.serverLoginSecret()
	}
	return l, true
}

// validateLookups checks auth_user, auth_query and auth_dbname.
func (r *reader) validateLookups(c *Config) {
	check := func(user, query, dbname string, path ...string) {
		at := func(key string) []string { return append(slices.Clone(path), key) }
		if dbname != "" {
			if _, ok := c.Database(dbname); !ok {
				existed := func(running *Config) bool {
					_, ok := running.Database(dbname)
					return ok
				}
				r.markProblemsAsRemovals(existed, func() {
					r.strict("must be the name of a [databases.NAME] section"+DidYouMean(dbname, sortedKeys(c.Databases)), dbname, at("auth_dbname")...)
				})
			}
		}
		if query != "" && !strings.Contains(query, "$1") {
			r.strict("must have $1, which stands for the user's name", query, at("auth_query")...)
		}
		if u := c.Users[user]; user != "" && u != nil && u.serverLoginSecret().IsSet() && !u.serverLoginSecret().logsIn() {
			lostSection := func(running *Config) bool {
				return u.isFromAuthFile && running.Users[user] != nil && !running.Users[user].isFromAuthFile
			}
			r.markProblemsAsRemovals(lostSection, func() {
				r.strict("must be a user whose password is known: a SCRAM verifier is not enough to log in to a server", user, at("auth_user")...)
			})
		}
	}
	f := &c.Fencepost
	if f.LikePgBouncer && IsConsole(f.AuthDBName) {
		r.problem(`cannot use the reserved "pgbouncer" database as an auth_dbname`, nil, "fencepost", "auth_dbname")
	}
	check(f.AuthUser, f.AuthQuery, f.AuthDBName, "fencepost")
	for _, name := range sortedKeys(c.Databases) {
		db := c.Databases[name]
		check(db.AuthUser, db.AuthQuery, db.AuthDBName, "databases", name)
		if (db.AuthQuery != "" || db.AuthDBName != "") && cmp.Or(db.AuthUser, f.AuthUser) == "" {
			r.markProblemsAsRemovals((*Config).looksUp, func() {
				r.strict("must be set, here or in [fencepost]: it runs auth_query", nil, "databases", name, "auth_user")
			})
		}
	}
}

// HasStoredVerifiers reports whether some users log in against a SCRAM verifier from the settings or from auth_query.
func (c *Config) HasStoredVerifiers() bool {
	for _, u := range c.Users {
		if u.Password.IsVerifier() {
			return true
		}
	}
	return c.looksUp()
}

// looksUp reports whether any users are looked up.
func (c *Config) looksUp() bool {
	return c.Fencepost.AuthUser != "" || slices.ContainsFunc(sortedKeys(c.Databases), func(n string) bool { return c.Databases[n].AuthUser != "" })
}
