package dropin

import (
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
