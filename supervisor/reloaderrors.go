package supervisor

import (
	"cmp"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/safetext"
	"fencepost/internal/tlsconf"
)

// reloadErrors remembers why the configuration files on disk are not in force. The errors of a full reload and of the watched files are
// kept apart, because reading a watched file again says nothing about the settings file.
type reloadErrors struct {
	fullReload, watchedFiles atomic.Pointer[config.ReloadFailure]
}

// recordReloadResult records the outcome of a full reload. A success also clears the error of the watched files.
func (r *reloadErrors) recordReloadResult(err error) {
	if err != nil {
		failure := config.NewReloadFailure(err, time.Now())
		failure.StopsStart = failure.StopsStart && !errors.Is(err, errSwitchoverInProgress)
		r.fullReload.Store(failure)
		return
	}
	r.fullReload.Store(nil)
	r.watchedFiles.Store(nil)
}

// recordWatchedFilesResult records the outcome of reading again only the files that the settings name.
func (r *reloadErrors) recordWatchedFilesResult(err error) {
	var failure *config.ReloadFailure
	if err != nil {
		failure = config.NewReloadFailure(err, time.Now())
		failure.IsWatched = true
	}
	r.watchedFiles.Store(failure)
}

// RejectedConfigFiles implements introspect.Process.
func (s *Fencepost) RejectedConfigFiles() (all []config.ReloadFailure) {
	s.eachKeeper(func(k *tlsconf.Keeper, prefix, _ string) {
		if r := k.Refusal(); r != nil {
			mistake := safetext.SanitizeLine(cmp.Or(r.Path, s.Config().Path) + ": " + prefix + r.Err.Error())
			all = append(all, config.ReloadFailure{At: r.At, Mistakes: []string{mistake}, StopsStart: true, IsWatched: true})
		}
	})
	slices.SortFunc(all, func(a, b config.ReloadFailure) int { return a.At.Compare(b.At) })
	for _, r := range []*config.ReloadFailure{s.refused.watchedFiles.Load(), s.refused.fullReload.Load()} {
		if r != nil {
			all = slices.Insert(all, 0, *r)
		}
	}
	return all
}
