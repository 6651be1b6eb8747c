package diagnosis

import (
	"fmt"
	"testing"

	"fencepost/actors/admin/survey"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

func TestLimitOfFilesWithoutRoomForAnyClient(t *testing.T) {
	t.Parallel()
	f := &Finding{example: &senterrors.Entry{}, Steps: []string{pgerr.TooManyFiles().Hint}}
	f.explainClientLimits([]survey.ClientLimit{{Name: survey.LimitOfFiles, Value: 64}})
	has(t, fmt.Sprint(f.Facts, f.Steps), "open files is 64", "LimitNOFILE", "!fewer connections")
}

func TestFileThatCannotBeOpenedForLackOfDescriptorsIsNoMistake(t *testing.T) {
	t.Parallel()
	watched := config.Refusal{Mistakes: []string{"k.pem: client_tls_key_file: cannot be read: too many open files"}, StopsStart: true, IsWatched: true}
	reloaded := config.Refusal{Mistakes: []string{"read settings: open f.toml: too many open files in system"}, StopsStart: true}
	mistaken := config.Refusal{Mistakes: []string{"f.toml:3: unknown key"}, StopsStart: true}
	steps := func(refused ...config.Refusal) string {
		return fmt.Sprint(Diagnose(&survey.Survey{RefusedFiles: refused}).Findings[0].Steps)
	}
	has(t, steps(watched), "LimitNOFILE", "!do not restart", "!Correct the file")
	has(t, steps(reloaded, watched), "LimitNOFILE", "!do not restart", "!Correct the file")
	has(t, steps(mistaken, watched), "Correct the file", "do not restart")
}
