package dropin

import (
	"strings"
	"testing"

	. "fencepost/test/e2e"
)

func TestINIIgnoresTrackedParameters(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+
		"track_extra_parameters = search_path\nignore_startup_parameters = search_path, TimeZone, application_name, options\n")
	b.Start(nil)
	for name, value := range map[string]string{"search_path": "tenant", "TimeZone": "Asia/Tokyo"} {
		usual, err := b.Client().Query("SHOW " + name)
		Must(t, err)
		b.Client(name, value).Asks(t, "SHOW "+name, usual)
		c := b.Client("options", "-c "+name+"="+value)
		c.Asks(t, "SHOW "+name, usual)
		c.Does(t, "SET "+name+" = '"+value+"'")
		c.Asks(t, "SHOW "+name, value)
	}
	b.Client("application_name", "shop").Asks(t, "SHOW application_name", "shop")
	b.Client("options", "-c DateStyle=German").Asks(t, "SHOW DateStyle", "German, DMY")
}

// libpq sends PGTZ and PGDATESTYLE in lower case.
func TestINIIgnoresTrackedParametersOnlyAsSpelt(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"ignore_startup_parameters = TimeZone, TIMEZONE, DateStyle, intervalstyle, Search_Path, Work_Mem\n")
	b.Start(nil)
	for _, c := range []struct {
		name, value string
		isIgnored   bool
	}{
		{"timezone", "Asia/Tokyo", false},
		{"TimeZone", "Asia/Tokyo", true},
		{"TIMEZONE", "Asia/Tokyo", true},
		{"datestyle", "German, DMY", false},
		{"IntervalStyle", "iso_8601", false},
		{"intervalstyle", "iso_8601", true},
		{"search_path", "tenant", false},
		{"work_mem", "77MB", true}, // PgBouncer would refuse this login.
	} {
		show, want := "SHOW "+c.name, c.value
		if c.isIgnored {
			usual, err := b.Client().Query(show)
			Must(t, err)
			want = usual
		}
		b.Client(c.name, c.value).Asks(t, show, want)
		b.Client("options", "-c "+c.name+"="+strings.ReplaceAll(c.value, " ", "")).Asks(t, show, want)
	}
}

// PgBouncer 1.26 tracks these parameters without being told to, so it takes them from options that it otherwise ignores.
func TestINIAppliesTrackedParametersInIgnoredOptions(t *testing.T) {
	t.Parallel()
	b := LayBouncer(t, BareLab(t), PlainINI+"ignore_startup_parameters = extra_float_digits, options\n")
	b.Start(nil)
	usual, err := b.Client().Query("SHOW work_mem")
	Must(t, err)
	c := b.Client("options", "-c search_path=tenant -c default_transaction_read_only=on -c work_mem=77MB")
	c.Asks(t, "SHOW search_path", "tenant")
	c.Asks(t, "SHOW default_transaction_read_only", "on")
	c.Asks(t, "SHOW work_mem", usual)
}
