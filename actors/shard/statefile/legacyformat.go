package statefile

import (
	"cmp"
	"errors"
	"io/fs"
	"math"
	"reflect"
	"time"

	"fencepost/actors/shard/shardstate"
	"fencepost/internal/role"
)

// This file has the formats of the releases up to 0.4.0. They are read after an upgrade, and written to allow a rollback. They must get no
// new keys, because 0.1.0 ignores a state file with a key that it does not know.

// legacyMainFile is the JSON of <state_file>.
type legacyMainFile struct {
	SystemID   uint64 `json:"system_identifier,string"`
	Generation uint64 `json:"generation"`
	shardstate.TimelineSighting
	ForgetAt             time.Time                     `json:"forgotten,omitzero"`
	Claims               []shardstate.FloorClaim       `json:"claims,omitempty"`
	Members              []shardstate.MemberAddr       `json:"members,omitempty"`
	Forks                []shardstate.ForkedHost       `json:"forked,omitempty"`
	Promotion            shardstate.UnelectedPromotion `json:"unsettled_promotion,omitzero"`
	Bans                 []shardstate.ElectionBan      `json:"barred,omitempty"`
	PromotedBeforeForget []shardstate.WritableServerID `json:"promoted_before_forget,omitempty"`
	shardstate.IdentityConfidence
}

// legacyPrimaryFile is the JSON of <state_file>.primary. Generation and Seen repeat the values of the main file that was written right
// after it.
type legacyPrimaryFile struct {
	shardstate.ElectedPrimary
	Cascaded   int       `json:"cascaded_standbys,omitempty"`
	Generation uint64    `json:"generation"`
	Seen       time.Time `json:"seen"`
}

func mainContent(r shardstate.Record) any {
	if r.FloorWithoutPeerClaims() == (role.Floor{}) {
		return nil
	}
	return legacyMainFile{
		SystemID:             r.SystemID,
		Generation:           r.Generation,
		TimelineSighting:     r.Floor,
		ForgetAt:             r.ForgetAt,
		Claims:               r.Claims,
		Promotion:            r.Promotion,
		Members:              r.MemberAddrs.Values(),
		Forks:                r.Forks.Values(),
		Bans:                 r.Bans.Values(),
		PromotedBeforeForget: r.PromotedBeforeForget.Values(),
		IdentityConfidence:   r.IdentityConfidence.Value,
	}
}

func primaryContent(r shardstate.Record) any {
	if r.Primary.Value.Host == "" {
		return nil
	}
	return legacyPrimaryFile{r.Primary.Value, r.CascadedStandbys.Value, r.Generation, r.Floor.Seen}
}

func (m legacyMainFile) check() error {
	if reflect.ValueOf(m).IsZero() {
		return errors.New("nothing in it is a shard's state")
	}
	return checkFloor(role.Floor{SystemID: m.SystemID, Timeline: m.Timeline})
}

// checkCompanion rejects a .primary file that does not belong to this main file. An older version rewrites only the main file, and may have
// had another primary, so it leaves an outdated .primary file behind.
func (m legacyMainFile) checkCompanion(p legacyPrimaryFile) error {
	if p.SystemID != m.SystemID || p.Generation != m.Generation || p.Seen.Before(m.Seen) {
		return errors.New("it does not belong to the present state file")
	}
	return nil
}

// decodeLegacy returns the record that an older version has written. The old format does not say when each fact changed. On the first read,
// the facts are dated to when the file's floor was last seen. On later reads they come from a process of the older version that is still
// running and learns nothing from this one. They are then dated to 1970, so that they overrule nothing.
func (f *loadedFiles) decodeLegacy(isFirstRead bool) (r shardstate.Record) {
	main, ok := parse(f, mainSuffix, legacyMainFile.check)
	if !ok {
		return r
	}
	main.Seen = shardstate.WallTime(main.Seen)
	since := shardstate.WallTime(time.Unix(0, 0))
	if isFirstRead && main.Seen.After(since) {
		since = main.Seen
	}
	r.SystemID = main.SystemID
	r.Generation = main.Generation
	r.ForgetAt = shardstate.WallTime(main.ForgetAt)
	r.Floor = main.TimelineSighting
	r.Promotion = main.Promotion
	r.SettledTimeline = main.Timeline
	if main.Promotion.Timeline != 0 {
		r.SettledTimeline = main.Promotion.OldTimeline
	}
	for _, c := range main.Claims {
		if _, makesSense := c.ToGossip("", since); makesSense {
			r.Claims = append(r.Claims, c)
		} else {
			f.skippedClaims = append(f.skippedClaims, string(c.Host))
		}
	}
	for _, ban := range main.Bans {
		ban.Why = cmp.Or(ban.Why, "it is listed as barred in the state file")
		r.Bans.Put(since, ban)
	}
	r.PromotedBeforeForget.Replace(since, main.PromotedBeforeForget)
	r.Forks.Replace(since, main.Forks)
	r.MemberAddrs.Replace(since, main.Members)
	r.IdentityConfidence = shardstate.Timestamped[shardstate.IdentityConfidence]{Value: main.IdentityConfidence, Since: since}
	primary := f.decodeLegacyPrimary(main)
	r.Primary = shardstate.Timestamped[shardstate.ElectedPrimary]{Value: primary.ElectedPrimary, Since: since}
	r.CascadedStandbys = shardstate.Timestamped[int]{Value: primary.Cascaded, Since: since}
	return r
}

func (f *loadedFiles) decodeLegacyPrimary(main legacyMainFile) legacyPrimaryFile {
	primary, ok := parse(f, primarySuffix, main.checkCompanion)
	if !ok && main.Host != "" {
		f.problems[primarySuffix] = cmp.Or(f.problems[primarySuffix], fs.ErrNotExist)
	}
	// A version that stored no start time stored no count of cascaded standbys either, so any standby may follow the held server without
	// being reconfigured. A process that never had a primary is excepted, since it stores no start time in any version.
	if main.Promotion.OldTimeline != 0 && primary.StartedMicros == 0 {
		primary.Cascaded = math.MaxInt16
	}
	return primary
}
