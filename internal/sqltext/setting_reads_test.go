package sqltext

import "testing"

func TestSettingsRead(t *testing.T) {
	for sql, want := range map[string]string{
		`SELECT current_setting('App.Tenant', true), "current_setting" ( E'a.b'::text)`: "app.tenant a.b ",
		`SELECT current_setting($q$a.b$q$), current_setting($12)`:                       "a.b $12 ",
		`DO 'BEGIN PERFORM current_setting(''a.b''); END'`:                              "a.b ",
		`SELECT current_setting('a.' || k), current_setting(name)`:                      "? ? ",
		`SHOW "a".B`: "a.b ",
		`SELECT current_setting('work_mem'), my_current_setting('a.b')`: "",
		`SHOW work_mem; SHOW fencepost.reads`:                           "",
		`SELECT current_setting(`:                                       "? ",
	} {
		for _, facts := range []Facts{Analyze([]byte(sql), nil), new(SessionReportInterner).Analyze([]byte(sql))} {
			got := ""
			if facts.Session != nil {
				got = facts.Session.SettingsRead
			}
			if got != want {
				t.Errorf("%s: %q, want %q", sql, got, want)
			}
		}
	}
}

func TestSettingReadIsNeutralAndAllocatesNothing(t *testing.T) {
	var cache SessionReportInterner
	sql := []byte("SELECT 1 FROM t WHERE tenant = current_setting('app.tenant')")
	allocations := testing.AllocsPerRun(10, func() {
		if !cache.Analyze(sql).IsSessionNeutral() {
			t.Error("the read has an effect")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
