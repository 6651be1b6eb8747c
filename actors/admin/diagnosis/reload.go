package diagnosis

import (
	"slices"
	"strings"
	"time"

	"fencepost/actors/admin/prose"
	"fencepost/internal/config"
	"fencepost/internal/logfaults"
)

// maxMistakes bounds those that a finding lists.
const maxMistakes = 5

const correctAndReload = "Correct the file, and test it with fencepost check. Then run RELOAD; on this process's admin console."

// findRefusedFiles adds one finding for all files that this process has refused, since a reload and a watch can meet the same mistake.
func findRefusedFiles(c *check) {
	if len(c.RefusedFiles) == 0 {
		return
	}
	var mistakes []string
	for _, r := range c.RefusedFiles {
		for _, mistake := range r.Mistakes {
			if len(mistakes) < maxMistakes && !slices.Contains(mistakes, mistake) {
				mistakes = append(mistakes, mistake)
			}
		}
	}
	first := c.RefusedFiles[0]
	f := c.add(Degraded, AboutPools, "", "A reload was refused")
	f.Headline += " (" + mistakes[0] + ")"
	f.fact("That was %s ago. What the files had before is still in force.", prose.Duration(max(c.At.Sub(first.At), time.Millisecond)))
	for _, mistake := range mistakes[1:] {
		f.fact("Also: %s", mistake)
	}
	f.Steps = stepsAfterRefusal(c.RefusedFiles)
}

func stepsAfterRefusal(refused []config.Refusal) []string {
	// A process that is out of file descriptors cannot read even a correct file, and a restart is the remedy for that.
	refused = slices.DeleteFunc(slices.Clone(refused), func(r config.Refusal) bool { return slices.ContainsFunc(r.Mistakes, logfaults.LacksFiles) })
	if len(refused) == 0 {
		return []string{"The files may be correct. Test them with fencepost check. " + restartWithMoreFiles}
	}
	steps := []string{correctAndReload}
	if refused[0].IsWatched {
		steps = []string{"Correct the file. Fencepost reads it again by itself."}
	}
	if slices.ContainsFunc(refused, func(r config.Refusal) bool { return r.StopsStart }) {
		steps = append(steps, "Until then, do not restart Fencepost: a restart would fail because of the same mistake.")
	}
	return steps
}

func findStartObstacles(c *check) {
	if len(c.StartObstacles) == 0 {
		return
	}
	f := c.add(Degraded, AboutPools, "", "Fencepost could not start with its present settings")
	f.fact("A reload has applied them all the same, so that a removed user or database loses its access at once.")
	for _, mistake := range c.StartObstacles[:min(len(c.StartObstacles), maxMistakes)] {
		f.fact("%s", mistake)
	}
	f.step(correctAndReload)
	f.step("Until then, do not restart Fencepost.")
}

func findNeedForRestart(c *check) {
	if len(c.NeedRestart) == 0 {
		return
	}
	f := c.add(Degraded, AboutPools, "", "Changed settings need a restart: "+strings.Join(c.NeedRestart, ", "))
	f.fact("The last successful reload has applied all other settings. These keep their old values.")
	if len(c.RefusedFiles) > 0 || len(c.StartObstacles) > 0 {
		f.step("First correct the files, and test them with fencepost check.")
	}
	f.step("Restart Fencepost when it suits you. Or undo the change in the file, and run RELOAD; on this process's admin console.")
}
