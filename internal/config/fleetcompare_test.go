package config

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestFleetSizeIsComparedOnlyIfItDividesALimit(t *testing.T) {
	for limit, want := range map[int]string{0: "", 90: "3"} {
		c := &Config{Fleet: &Fleet{Size: 3, MaxDBConnections: limit}}
		if got := c.FleetComparedSettings()["fleet.fleet_size"]; got != want {
			t.Errorf("fleet_max_db_connections = %d: fleet_size is compared as %q", limit, got)
		}
	}
}

func TestOverrideMustAgreeIfItsSettingMust(t *testing.T) {
	for section, settings := range comparedSections {
		for _, s := range settings {
			if FleetMismatchKindOf("fencepost", s.key) == CompareBehaviour && s.compare != CompareBehaviour {
				t.Errorf("%s in %s needs the tag compare:%q", s.key, section, CompareBehaviour)
			}
		}
	}
}

func TestEverySettingStatesWhetherItIsCompared(t *testing.T) {
	for section, settings := range comparedSections {
		for _, s := range settings {
			if !slices.Contains([]FleetMismatchKind{CompareWriteRouting, CompareBehaviour, ComparePresence, CompareNone}, s.compare) {
				t.Errorf("%s in %s has the tag compare:%q; choose one of the values in fleetcompare.go", s.key, section, s.compare)
			}
		}
	}
	for _, s := range peerSettings {
		if s.compare != CompareNone {
			t.Errorf("%s in peers needs the tag compare:%q, because each member has other peers", s.key, CompareNone)
		}
	}
}

func TestNoSecretIsComparedByValue(t *testing.T) {
	secretTypes := []reflect.Type{reflect.TypeFor[Secret](), reflect.TypeFor[Command](), reflect.TypeFor[[]Source]()}
	for _, section := range []any{Fencepost{}, Fleet{}, Shard{}, Database{}, User{}} {
		fields := reflect.TypeOf(section)
		for _, s := range settingsOf(fields) {
			mayHoldASecret := slices.Contains(secretTypes, fields.Field(s.index).Type) || strings.HasSuffix(s.key, "_query")
			if mayHoldASecret && s.compare != CompareNone && s.compare != ComparePresence {
				t.Errorf("%s may hold a secret, but has the tag compare:%q", s.key, s.compare)
			}
		}
	}
}

// Not even a digest of these values may travel, because it would confirm a guess.
func TestSecretsChangeNothingThatIsSent(t *testing.T) {
	const file = `
[fencepost]
admin_http_password = "%[1]s"
auth_ldap_options = "ldapserver=ldap.test ldapbasedn=dc=test ldapbinddn=cn=a ldapbindpasswd=%[1]s"
server_reset_query = "SET app.key = '%[1]s'"
server_check_query = "SELECT '%[1]s'"
trace_endpoint = "http://localhost:4318/%[1]s"
[fleet]
secret_key = "c2l4dGVlbiBieXRlcyBvaw=="
name = "test"
member = "m1"
bind = "127.0.0.1:7946"
[shards.main]
hosts = ["127.0.0.1:5432"]
monitor_user = "watcher"
monitor_password = "%[1]s"
sources = [{ url = "webhook", secret = "%[1]s" }]
[databases.shop]
shard = "main"
user = "app"
password = "%[1]s"
connect_query = "SET app.key = '%[1]s'"
auth_user = "app"
auth_query = "SELECT * FROM lookup($1, '%[1]s')"
[users.app]
password = "%[1]s"
password_command = ["/bin/echo", "%[1]s"]
`
	one := load(t, fmt.Sprintf(file, "the-first-long-secret")).FleetComparedSettings()
	other := load(t, fmt.Sprintf(file, "another-secret-of-another-length")).FleetComparedSettings()
	if !maps.Equal(one, other) {
		t.Errorf("%v\n%v", one, other)
	}
}

// A member of the last release sends "disable" for the same file.
func TestUnsetClientTLSIsComparedAsDisable(t *testing.T) {
	c := &Config{Fencepost: Default(), Fleet: &Fleet{}}
	if got := c.FleetComparedSettings()["fencepost.client_tls_sslmode"]; got != "disable" {
		t.Errorf("client_tls_sslmode is compared as %q", got)
	}
}
