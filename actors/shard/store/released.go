package store

import (
	"cmp"
	"errors"
	"io/fs"
	"math"
	"reflect"
	"time"

	"fencepost/actors/shard/known"
	"fencepost/internal/role"
)

// These are the formats of the releases up to 0.4.0, which are read after an upgrade and written for a rollback. They get no new keys:
// 0.1.0 ignores a state file with a key that it does not know.

// mainFile is the JSON of <state_file>.
type mainFile struct {
	SystemID   uint64 `json:"system_identifier,string"`
	Generation uint64 `json:"generation"`
	known.Sighting
	ForgetAt  time.Time       `json:"forgotten,omitzero"`
	Claims    []known.Claim   `json:"claims,omitempty"`
	Members   []known.Member  `json:"members,omitempty"`
	Forks     []known.Fork    `json:"forked,omitempty"`
	Promotion known.Promotion `json:"unsettled_promotion,omitzero"`
	Bars      []known.Bar     `json:"barred,omitempty"`
	Forgotten []known.Copy    `json:"promoted_before_forget,omitempty"`
	known.Standing
}

// primaryFile is the JSON of <state_file>.primary. Generation and Seen are those of the main file that was written next.
type primaryFile struct {
	known.Primary
	Cascaded   int       `json:"cascaded_standbys,omitempty"`
	Generation uint64    `json:"generation"`
	Seen       time.Time `json:"seen"`
}

func mainContent(r known.Record) any {
	if r.OwnFloor() == (role.Floor{}) {
		return nil
	}
	return mainFile{
		SystemID: r.SystemID, Generation: r.Generation, Sighting: r.Floor, ForgetAt: r.ForgetAt, Claims: r.Claims, Promotion: r.Promotion,
		Members: r.Members.Values(), Forks: r.Forks.Values(), Bars: r.Bars.Values(), Forgotten: r.Forgotten.Values(), Standing: r.Standing.Value,
	}
}

func primaryContent(r known.Record) any {
	if r.Primary.Value.Host == "" {
		return nil
	}
	return primaryFile{r.Primary.Value, r.Cascaded.Value, r.Generation, r.Floor.Seen}
}

func (m mainFile) check() error {
	if reflect.ValueOf(m).IsZero() {
		return errors.New("nothing in it is a shard's state")
	}
	return checkFloor(role.Floor{SystemID: m.SystemID, Timeline: m.Timeline})
}

// checkCompanion refuses a file from before an older version, which has rewritten only the main file and may have had another primary.
func (m mainFile) checkCompanion(p primaryFile) error {
	if p.SystemID != m.SystemID || p.Generation != m.Generation || p.Seen.Before(m.Seen) {
		return errors.New("it does not belong to the present state file")
	}
	return nil
}

// released returns what an older version has written. Its facts have no times. On the first read they count as of the file's last
// sighting. Later they come from a process that lingers and hears nothing of this one, so they overrule nothing.
func (f *files) released(isFirstRead bool) (r known.Record) {
	main, ok := parse(f, mainSuffix, mainFile.check)
	if !ok {
		return r
	}
	main.Seen = known.Stamp(main.Seen)
	since := known.Stamp(time.Unix(0, 0))
	if isFirstRead && main.Seen.After(since) {
		since = main.Seen
	}
	r.SystemID, r.Generation = main.SystemID, main.Generation
	r.ForgetAt = known.Stamp(main.ForgetAt)
	r.Floor = main.Sighting
	r.Promotion = main.Promotion
	r.Settled = main.Timeline
	if main.Promotion.Timeline != 0 {
		r.Settled = main.Promotion.Served
	}
	for _, c := range main.Claims {
		if _, makesSense := c.Evidence("", since); makesSense {
			r.Claims = append(r.Claims, c)
		} else {
			f.skippedClaims = append(f.skippedClaims, string(c.Host))
		}
	}
	for _, bar := range main.Bars {
		bar.Why = cmp.Or(bar.Why, "it is listed as barred in the state file")
		r.Bars.Put(since, bar)
	}
	r.Forgotten.Replace(since, main.Forgotten)
	r.Forks.Replace(since, main.Forks)
	r.Members.Replace(since, main.Members)
	r.Standing = known.Latest[known.Standing]{Value: main.Standing, Since: since}
	primary := f.releasedPrimary(main)
	r.Primary = known.Latest[known.Primary]{Value: primary.Primary, Since: since}
	r.Cascaded = known.Latest[int]{Value: primary.Cascaded, Since: since}
	return r
}

func (f *files) releasedPrimary(main mainFile) primaryFile {
	primary, ok := parse(f, primarySuffix, main.checkCompanion)
	if !ok && main.Host != "" {
		f.problems[primarySuffix] = cmp.Or(f.problems[primarySuffix], fs.ErrNotExist)
	}
	// A version that kept no start time kept no cascade either, so any standby may follow the held server by itself.
	// A process that never had a primary has kept no start time in any version.
	if main.Promotion.Served != 0 && primary.StartedMicros == 0 {
		primary.Cascaded = math.MaxInt16
	}
	return primary
}
