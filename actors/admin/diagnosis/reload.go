package diagnosis

import (
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/actors/admin/survey"
)

// maxMistakes bounds those that a finding lists.
const maxMistakes = 5

const refusedReload = "A reload was refused"

const correctAndReload = "Correct the file, and test it with fencepost check. Then run RELOAD; on this process's admin console."

// checkRefusedFiles adds one finding for all files that this process has refused, since a reload and a watch can meet the same mistake.
func (all *findings) checkRefusedFiles(s *survey.Survey) {
	if len(s.RefusedFiles) == 0 {
		return
	}
	var mistakes []string
	stopsStart := false
	for _, r := range s.RefusedFiles {
		stopsStart = stopsStart || r.StopsStart
		for _, mistake := range r.Mistakes {
			if len(mistakes) < maxMistakes && !slices.Contains(mistakes, mistake) {
				mistakes = append(mistakes, mistake)
			}
		}
	}
	first := s.RefusedFiles[0]
	f := all.add(Degraded, AboutPools, "", refusedReload)
	f.Headline += " (" + mistakes[0] + ")"
	f.fact("That was %s ago. What the files had before is still in force.", prose.Duration(max(s.At.Sub(first.At), time.Millisecond)))
	for _, mistake := range mistakes[1:] {
		f.fact("Also: %s", mistake)
	}
	if first.IsWatched {
		f.step("Correct the file. Fencepost reads it again by itself.")
	} else {
		f.step(correctAndReload)
	}
	if stopsStart {
		f.step("Until then, do not restart Fencepost: a restart would fail because of the same mistake.")
	}
}

// blameRefusedReload puts a refused reload at the head of the findings that its old settings cause. It runs after blameSettings.
// They keep their kinds, by which the members compare them.
func (all *findings) blameRefusedReload(s *survey.Survey) {
	at := slices.IndexFunc(*all, func(f *Finding) bool { return f.Kind == refusedReload })
	if at < 0 {
		return
	}
	reload := (*all)[at]
	// A watched file can have users, but has no settings.
	hasOldSettings := false
	for _, r := range s.RefusedFiles {
		hasOldSettings = hasOldSettings || !r.IsWatched
	}
	isTold := false
	for _, f := range *all {
		switch {
		case f.difference != "" && (hasOldSettings || f.refusesClients):
			f.Headline = reload.Headline + ". " + f.Headline
			f.Facts = slices.Concat(reload.Facts, []string{"The settings differ: " + f.difference + "."}, f.Facts)
			f.Steps = append(slices.Clone(reload.Steps), "If the settings still differ then, compare the members' files.")
			isTold = true
		case f.refusesClients: // Without a member to compare with, it can be a coincidence.
			f.Steps = slices.Insert(f.Steps, 0, reload.Headline+", so a new user or password is not in force. "+strings.Join(reload.Steps, " "))
		}
	}
	if isTold {
		*all = slices.Delete(*all, at, at+1)
	}
}

func (all *findings) checkStartObstacles(s *survey.Survey) {
	if len(s.StartObstacles) == 0 {
		return
	}
	f := all.add(Degraded, AboutPools, "", "Fencepost could not start with its present settings")
	f.fact("A reload has applied them all the same, so that a removed user or database loses its access at once.")
	for _, mistake := range s.StartObstacles[:min(len(s.StartObstacles), maxMistakes)] {
		f.fact("%s", mistake)
	}
	f.step(correctAndReload)
	f.step("Until then, do not restart Fencepost.")
}

func (all *findings) checkNeedRestart(s *survey.Survey) {
	if len(s.NeedRestart) == 0 {
		return
	}
	f := all.add(Degraded, AboutPools, "", "Changed settings need a restart: "+strings.Join(s.NeedRestart, ", "))
	f.fact("The last successful reload has applied all other settings. These keep their old values.")
	if len(s.RefusedFiles) > 0 || len(s.StartObstacles) > 0 {
		f.step("First correct the files, and test them with fencepost check.")
	}
	f.step("Restart Fencepost when it suits you. Or undo the change in the file, and run RELOAD; on this process's admin console.")
}
