package pgbouncer

import (
	"strings"
	"testing"
)

func TestStrayLinesInUserlist(t *testing.T) {
	for _, stray := range []string{"(1 row)", "----------", `bob "x"`, `"bob"`, `"bob" x "remark"`, `"" "x"`, `"` + strings.Repeat("n", 70) + `" "x"`} {
		path := plain.Write(t, t.TempDir()+"/users", `"ann" "1"`+"\n"+stray+"\n"+`"eve"|"2"`+"\n")
		c := warned(t, "host=a", "auth_file = "+path, "the line is skipped")
		if len(c.Users) != 2 || c.Users["ann"].Password.Reveal() != "1" || c.Users["eve"].Password.Reveal() != "2" {
			t.Errorf("%s: %v", stray, c.Users)
		}
		plain.Write(t, path, `"ann" "1"`+"\n"+`-- see "the wiki"`)
		if _, err := c.Again(); err != nil {
			t.Errorf("a stray last line stops a reload: %v", err)
		}
		plain.Write(t, path, `"ann" "1`)
		if _, err := c.Again(); err == nil {
			t.Error("a file that is cut off takes users away")
		}
	}
}

func TestThirdFieldInUserlist(t *testing.T) {
	now, old := "md5"+strings.Repeat("1", 32), "md5"+strings.Repeat("2", 32)
	for _, c := range []struct{ secret, third, setting, wantOld, warning string }{
		{"secret", "billing team", "", "", "auth_file_old_passwords"},
		{now, "billing team", "", "", "auth_file_old_passwords"},
		{"secret", old, "", "", "the third field is ignored"},
		{now, old, "", old, ""},
		{"secret", "before", "auth_file_old_passwords = 1", "before", ""},
	} {
		path := plain.Write(t, t.TempDir()+"/users", `"app" "`+c.secret+`" "`+c.third+`"`)
		got := warned(t, "host=a", "auth_file = "+path+"\n"+c.setting, c.warning).Users["app"].Password
		if got.Reveal() != c.secret || got.Old() != c.wantOld {
			t.Errorf("%v: the secret is %q, and the old one %q", c, got.Reveal(), got.Old())
		}
	}
}
