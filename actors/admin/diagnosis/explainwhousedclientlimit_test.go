package diagnosis

import (
	"fmt"
	"testing"

	"fencepost/actors/admin/introspect"
	"fencepost/internal/config"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

func TestLimitOfFilesWithoutRoomForAnyClient(t *testing.T) {
	t.Parallel()
	f := &Finding{exampleError: &senterrors.Entry{}, Steps: []string{pgerr.TooManyFiles().Hint}}
	f.explainClientLimits([]introspect.ReachedClientLimit{{Name: introspect.OpenFilesLimitName, Value: 64}})
	has(t, fmt.Sprint(f.Facts, f.Steps), "open files is 64", "LimitNOFILE", "!fewer connections")
}

func TestFileThatCannotBeOpenedForLackOfDescriptorsIsNoMistake(t *testing.T) {
	t.Parallel()
	watched := config.ReloadFailure{Mistakes: []string{"k.pem: client_tls_key_file: cannot be read: too many open files"}, StopsStart: true, IsWatched: true}
	reloaded := config.ReloadFailure{Mistakes: []string{"read settings: open f.toml: too many open files in system"}, StopsStart: true}
	mistaken := config.ReloadFailure{Mistakes: []string{"f.toml:3: unknown key"}, StopsStart: true}
	steps := func(refused ...config.ReloadFailure) string {
		return fmt.Sprint(Diagnose(&introspect.Snapshot{RefusedFiles: refused}).Findings[0].Steps)
	}
	has(t, steps(watched), "LimitNOFILE", "!do not restart", "!Correct the file")
	has(t, steps(reloaded, watched), "LimitNOFILE", "!do not restart", "!Correct the file")
	has(t, steps(mistaken, watched), "Correct the file", "do not restart")
}
