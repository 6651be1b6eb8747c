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

// targetWords are libpq's (target_session_attrs), in the order in which they are told.
var targetWords = [...]struct {
	word   string
	target lane.Target
}{
	{"read-write", lane.ReadWrite},
	{"standby", lane.Standby},
	{"prefer-standby", lane.PreferStandby},
	{"any", lane.Any},
}

// Aims reports whether a startup option is one that aim takes.
func Aims(name string) bool {
	return strings.EqualFold(name, sqltext.TargetOption) || strings.EqualFold(name, sqltext.RoleOption) || strings.EqualFold(name, sqltext.ReadsOption)
}

// Aim takes the client's target, or where its reads go, from a startup option, of which no server hears; false if it is another option. Names of settings are the same in
// upper and lower case, as PostgreSQL has it; the words are not, as libpq has it.
func (c *Client) Aim(name, value string) (taken bool, e *pgerr.Error) {
	if strings.EqualFold(name, sqltext.ReadsOption) {
		mode := slices.Index(reads.Words[:], value)
		if mode < 0 {
			return true, pgerr.InvalidStartupValue(sqltext.ReadsOption, value, strings.Join(reads.Words[:], ", "))
		}
		c.DefaultReads, c.chose = reads.Mode(mode), true
		c.Reading = c.DefaultReads
		return true, nil
	}
	if strings.EqualFold(name, sqltext.RoleOption) {
		word, ok := map[string]string{"primary": "read-write", "replica": "standby"}[value]
		if !ok {
			return true, pgerr.InvalidStartupValue(sqltext.RoleOption, value, "primary, replica")
		}
		name, value = sqltext.TargetOption, word
	}
	if !strings.EqualFold(name, sqltext.TargetOption) {
		return false, nil
	}
	var words []string
	for _, w := range targetWords {
		if w.word == value {
			c.Target, c.aimed = w.target, true
			return true, nil
		}
		words = append(words, w.word)
	}
	return true, pgerr.InvalidStartupValue(sqltext.TargetOption, value, strings.Join(words, ", "))
}

// FollowReadsOption takes the client's choice from its settings. A value that set_config() has let through unchecked counts as "primary".
func (c *Client) FollowReadsOption(settings state.Settings) {
	value, _ := settings.Value(sqltext.ReadsOption)
	c.hasSetReads = value != ""
	c.Reading = c.DefaultReads
	if c.hasSetReads {
		c.Reading = reads.Mode(max(slices.Index(reads.Words[:], strings.ToLower(value)), int(reads.Primary)))
	}
}
