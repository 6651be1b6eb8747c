package configdrift

import (
	"maps"
	"testing"
	"time"

	"fencepost/internal/config"
)

func TestOverrideIsComparedWithMembersThatWouldHaveSentIt(t *testing.T) {
	own := map[string]string{UserListKey: "a.reads\nbob", "users..reads": "", "users.bob.reads": "fresh"}
	for name, c := range map[string]struct {
		other map[string]string
		want  string
	}{
		"unset":         {map[string]string{UserListKey: "a.reads\nbob", "users..reads": ""}, "users.bob.reads"},
		"auth_query":    {map[string]string{"users..reads": ""}, "users.bob.reads"},
		"older version": {map[string]string{UserListKey: "a.reads\nbob"}, ""},
		"no such user":  {map[string]string{UserListKey: "a.reads", "users..reads": ""}, ""},
	} {
		var got string
		for _, d := range FindDifferences(time.Time{}, []MemberSettings{{"a", own}, {"b", c.other}}, nil) {
			got += d.Key
		}
		if got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// reported returns the keys of the differences that raise an alert.
func reported(a, b map[string]string) (keys string) {
	for _, d := range FindDifferences(time.Time{}, []MemberSettings{{"a", a}, {"b", b}}, nil) {
		keys += d.Key
	}
	return keys
}

func TestDatabaseOfAnAnswerThatLacksTheList(t *testing.T) {
	own := &config.Config{Fleet: &config.Fleet{}, Databases: map[string]*config.Database{"*": {Shard: "main"}}}
	cutShort := map[string]string{"databases.shop.shard": "main", "databases.shop.dbname": "shop"}
	if got := reported(own.FleetComparedSettings(), cutShort); got != "" {
		t.Error(got)
	}
}

func TestUnsetSettingOfADatabaseIsSent(t *testing.T) {
	own := &config.Config{Fleet: &config.Fleet{}, Databases: map[string]*config.Database{"shop": {}}}
	if _, isSent := own.FleetComparedSettings()["databases.shop.pool_mode"]; !isSent {
		t.Error("pool_mode is not sent")
	}
}

func TestOverridesAndNames(t *testing.T) {
	type settings = map[string]string
	const ofDatabase, ofUser = "databases.shop.reads", "users.app.reads"
	for name, c := range map[string]struct {
		both, one settings
		want      string
	}{
		"a database repeats":    {nil, settings{ofDatabase: "off"}, ""},
		"a database overrides":  {nil, settings{ofDatabase: "fresh"}, ofDatabase},
		"a user repeats":        {nil, settings{ofUser: "off"}, ""},
		"a user overrides":      {nil, settings{ofUser: "fresh"}, ofUser},
		"a user undoes":         {settings{ofDatabase: "fresh"}, settings{ofUser: "off"}, ofUser},
		"a name with a dot":     {nil, settings{UserListKey: "app\napp.reads"}, ""},
		"beside the same key":   {settings{UserListKey: "app\napp.reads", ofUser: "fresh"}, nil, ""},
		"a database with a dot": {nil, settings{DatabaseListKey: "shop\nshop.pool_size"}, `databases."shop.pool_size"`},
	} {
		a := settings{"fencepost.reads": "off", DatabaseListKey: "shop", ofDatabase: "", UserListKey: "app", "users..reads": ""}
		maps.Copy(a, c.both)
		b := maps.Clone(a)
		maps.Copy(b, c.one)
		if got := reported(a, b); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
