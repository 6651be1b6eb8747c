package diagnosis

import (
	"fmt"
	"testing"

	"fencepost/actors/admin/survey"
	"fencepost/internal/pgerr"
	"fencepost/internal/senterrors"
)

func TestLimitOfFilesWithoutRoomForAnyClient(t *testing.T) {
	t.Parallel()
	f := &Finding{example: &senterrors.Entry{}, Steps: []string{pgerr.TooManyFiles().Hint}}
	f.explainClientLimits([]survey.ClientLimit{{Name: survey.LimitOfFiles, Value: 64}})
	has(t, fmt.Sprint(f.Facts, f.Steps), "open files is 64", "LimitNOFILE", "!fewer connections")
}
