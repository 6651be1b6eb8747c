package diagnosis

import (
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/humanize"
	"fencepost/internal/config"
	"fencepost/internal/logfaults"
)

// maxListedConfigErrors bounds the number of configuration errors that a finding lists.
const maxListedConfigErrors = 5

const correctAndReload = "Correct the file, and test it with fencepost check. Then run RELOAD; on this process's admin console."

// findRejectedConfigFiles adds a single finding for all the files that this process has refused to load, since a reload and a file watch
// can hit the same mistake.
func findRejectedConfigFiles(c *ruleRun) {
	if len(c.RefusedFiles) == 0 {
		return
	}
	var mistakes []string
	for _, r := range c.RefusedFiles {
		for _, mistake := range r.Mistakes {
			if len(mistakes) < maxListedConfigErrors && !slices.Contains(mistakes, mistake) {
				mistakes = append(mistakes, mistake)
			}
		}
	}
	first := c.RefusedFiles[0]
	f := c.addFinding(UrgencyDegraded, SectionPools, "", "A reload was refused")
	f.quoteInHeadline(" (" + mistakes[0] + ")")
	f.addFact("That was %s ago. What the files had before is still in force.", humanize.Duration(max(c.At.Sub(first.At), time.Millisecond)))
	for _, mistake := range mistakes[1:] {
		f.addFact("Also: %s", mistake)
	}
	f.Steps = stepsAfterRejectedReload(c.RefusedFiles)
}

func stepsAfterRejectedReload(refused []config.ReloadFailure) []string {
	// A process that is out of file descriptors cannot read even a correct file, and a restart is the remedy for that.
	refused = slices.DeleteFunc(slices.Clone(refused), func(r config.ReloadFailure) bool {
		return slices.ContainsFunc(r.Mistakes, logfaults.IsOutOfFileDescriptors)
	})
	if len(refused) == 0 {
		return []string{"The files may be correct. Test them with fencepost check. " + raiseFileLimitAdvice}
	}
	steps := []string{correctAndReload}
	if refused[0].IsWatched {
		steps = []string{"Correct the file. Fencepost reads it again by itself."}
	}
	if slices.ContainsFunc(refused, func(r config.ReloadFailure) bool { return r.StopsStart }) {
		steps = append(steps, "Until then, do not restart Fencepost: a restart would fail because of the same mistake.")
	}
	return steps
}

func findSettingsThatBlockRestart(c *ruleRun) {
	if len(c.StartObstacles) == 0 {
		return
	}
	f := c.addFinding(UrgencyDegraded, SectionPools, "", "Fencepost could not start with its present settings")
	f.addFact("A reload has applied them all the same, so that a removed user or database loses its access at once.")
	for _, mistake := range c.StartObstacles[:min(len(c.StartObstacles), maxListedConfigErrors)] {
		f.addFact("%s", mistake)
	}
	f.addStep(correctAndReload)
	f.addStep("Until then, do not restart Fencepost.")
}

func findNeedForRestart(c *ruleRun) {
	if len(c.NeedRestart) == 0 {
		return
	}
	f := c.addFinding(UrgencyDegraded, SectionPools, "", "Changed settings need a restart: "+strings.Join(c.NeedRestart, ", "))
	f.addFact("The last successful reload has applied all other settings. These keep their old values.")
	if len(c.RefusedFiles) > 0 || len(c.StartObstacles) > 0 {
		f.addStep("First correct the files, and test them with fencepost check.")
	}
	f.addStep("Restart Fencepost when it suits you. Or undo the change in the file, and run RELOAD; on this process's admin console.")
}
