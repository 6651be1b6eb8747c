package catalog

import (
	"slices"
	"strings"

	"fencepost/internal/sqltext"
	"fencepost/internal/state"
)

// This file collects the custom settings that the database's code creates, and those of which it can tell whether they exist. The names are
// kept for the whole database, and a statement's side effects only say whether it reaches such code.

type settingUses struct{ tested, created state.SettingNames }

// SettingsTested returns the custom settings for which the database's code tells NULL from an empty string. c may be nil.
func (c *Catalog) SettingsTested() []string {
	if c == nil {
		return nil
	}
	return c.settingUses.tested
}

// SettingsCreated returns the custom settings that the database's code sets in any way. c may be nil.
func (c *Catalog) SettingsCreated() []string {
	if c == nil {
		return nil
	}
	return c.settingUses.created
}

func (s *rowSnapshot) settingUses() (uses settingUses) {
	for _, c := range s.chunks {
		for _, b := range c.bodies {
			for _, name := range b.settingsTested {
				uses.tested.Add(name)
			}
			for _, name := range b.settingsCreated {
				uses.created.Add(name)
			}
		}
	}
	return uses
}

// findSettingUses records the settings that the source of a function tests or creates.
func (c *bodyAnalysis) findSettingUses(source []byte) {
	for name := range strings.FieldsSeq(string(sqltext.AppendSettingsTested(nil, source))) {
		c.addSettingUse(TestsSetting, &c.settingsTested, name)
	}
	for name := range strings.FieldsSeq(string(sqltext.AppendSettingsCreated(nil, source))) {
		c.addSettingUse(CreatesSetting, &c.settingsCreated, name)
	}
}

func (c *bodyAnalysis) addSettingUse(use EffectFlags, names *[]string, name string) {
	if sqltext.IsCustomSettingName([]byte(name)) && !slices.Contains(*names, name) {
		c.flags |= use
		*names = append(*names, strings.Clone(name))
	}
}

// noteSettingReadBelow is called with the name that a child of n passes to current_setting. The read counts as a test, unless it is the
// first argument of a NULLIF or COALESCE. For those, finishNullTest decides.
func (n *treeNode) noteSettingReadBelow(c *bodyAnalysis, name string) {
	if isNullTest := n.tag == "NULLIFEXPR" || n.tag == "COALESCEEXPR"; isNullTest && len(n.children) == 0 {
		n.firstArgumentSetting = name
		return
	}
	c.addSettingUse(TestsSetting, &c.settingsTested, name)
}

// finishNullTest counts the read in the first argument as a test, unless the only other argument is the empty string.
func (n *treeNode) finishNullTest(c *bodyAnalysis) {
	isEmptyString := func(n treeNode) bool { return n.tag == "CONST" && len(n.datum) == textLengthAndHeader }
	if len(n.children) != 2 || !isEmptyString(n.children[1]) {
		c.addSettingUse(TestsSetting, &c.settingsTested, n.firstArgumentSetting)
	}
}
