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

// This file has the formats of the main file and the .primary file. Up to 0.4.0 there was no .record file, so they hold all that those
// releases stored. The main file is still written: it keeps the floor if the .record file is damaged, and the previous release needs it.
// That release encodes the main file from the .record file and compares the bytes. If they differ, it loses the last primary.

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

func (m legacyMainFile) check() error {
	if reflect.ValueOf(m).IsZero() {
		return errors.New("nothing in it is a shard's state")
	}
	return checkFloor(role.Floor{SystemID: m.SystemID, Timeline: m.Timeline})
}

// checkCompanion rejects a .primary file that does not belong to this main file. A version that does not write the .primary file may have
// rewritten the main file, and may have had another primary.
func (m legacyMainFile) checkCompanion(p legacyPrimaryFile) error {
	if p.SystemID != m.SystemID || p.Generation != m.Generation || p.Seen.Before(m.Seen) {
		return errors.New("it does not belong to the present state file")
	}
	return nil
}

// isCoveredBy reports whether a record is at least as new as this main file, as it is after a crash between the writes of the two files.
func (m legacyMainFile) isCoveredBy(record shardstate.Record) bool {
	hasSeenFloorSince := record.SystemID == m.SystemID && !record.Floor.Seen.Before(m.Seen)
	return hasSeenFloorSince || record.ForgetAt.After(m.Seen)
}

// decodeLegacy returns what the main file and the .primary file hold. record is the content of the .record file, or zero.
//
// These formats do not say when each fact changed. On the first read, the facts are dated to when the file's floor was last seen. On later
// reads they are dated to 1970, so that they overrule nothing that the process knows. Otherwise a .record file that is damaged or cannot be
// written would erase the last primary from the running process, because the main file names none.
func (f *loadedFiles) decodeLegacy(record shardstate.Record, isFirstRead bool) (r shardstate.Record) {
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
	if main.isCoveredBy(record) {
		return r // The record has the last primary.
	}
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
	// Without a .primary file, or with one that has no start time, the count of cascaded standbys is not known. Any standby may then follow
	// the held server without being reconfigured. A process that never had a primary is excepted, since it stores no start time in any version.
	if main.Promotion.OldTimeline != 0 && primary.StartedMicros == 0 {
		primary.Cascaded = math.MaxInt16
	}
	return primary
}
