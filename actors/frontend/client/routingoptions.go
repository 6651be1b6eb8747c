package client

import (
	"slices"
	"strings"

	"fencepost/actors/lane"
	"fencepost/internal/pgerr"
	"fencepost/internal/reads"
	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// targetNames are the names of the targets, as in libpq's target_session_attrs. An error message lists them in this order.
var targetNames = [...]struct {
	word   string
	target lane.Target
}{
	{"read-write", lane.ReadWrite},
	{"standby", lane.Standby},
	{"prefer-standby", lane.PreferStandby},
	{"any", lane.Any},
}

// IsRoutingOption reports whether ApplyRoutingOption handles a startup option of this name.
func IsRoutingOption(name string) bool {
	return strings.EqualFold(name, sqltext.TargetOption) || strings.EqualFold(name, sqltext.PgDogRoleOption) || strings.EqualFold(name, sqltext.ReadsOption)
}

// ApplyRoutingOption sets the client's target or read mode from a startup option, which is never sent to a server. taken is false for any
// other option. The option's name is case-insensitive, as in PostgreSQL. Its value is case-sensitive, as in libpq.
func (c *Client) ApplyRoutingOption(name, value string) (taken bool, e *pgerr.Error) {
	if strings.EqualFold(name, sqltext.ReadsOption) {
		mode := slices.Index(reads.ModeNames[:], value)
		if mode < 0 {
			return true, pgerr.InvalidStartupValue(sqltext.ReadsOption, value, strings.Join(reads.ModeNames[:], ", "))
		}
		c.DefaultReadMode = reads.Mode(mode)
		c.hasStartupReadMode = true
		c.ReadMode = c.DefaultReadMode
		return true, nil
	}
	if strings.EqualFold(name, sqltext.PgDogRoleOption) {
		word, ok := map[string]string{"primary": "read-write", "replica": "standby"}[value]
		if !ok {
			return true, pgerr.InvalidStartupValue(sqltext.PgDogRoleOption, value, "primary, replica")
		}
		name, value = sqltext.TargetOption, word
	}
	if !strings.EqualFold(name, sqltext.TargetOption) {
		return false, nil
	}
	var words []string
	for _, w := range targetNames {
		if w.word == value {
			c.Target = w.target
			c.hasOwnTarget = true
			return true, nil
		}
		words = append(words, w.word)
	}
	return true, pgerr.InvalidStartupValue(sqltext.TargetOption, value, strings.Join(words, ", "))
}

// UpdateReadMode sets ReadMode from the client's session settings. An invalid value, which set_config() lets through unchecked, counts as
// "primary".
func (c *Client) UpdateReadMode(settings state.Settings) {
	value, _ := settings.Value(sqltext.ReadsOption)
	c.hasSetReadMode = value != ""
	c.ReadMode = c.DefaultReadMode
	if c.hasSetReadMode {
		c.ReadMode = reads.Mode(max(slices.Index(reads.ModeNames[:], strings.ToLower(value)), int(reads.ModePrimary)))
	}
}
