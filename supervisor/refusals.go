package supervisor

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"fencepost/internal/config"
	"fencepost/internal/safetext"
	"fencepost/internal/tlsconf"
)

// refusedFiles remembers why the files on the disk are not in force. The two are separate because a watched file that is read
// again says nothing about the settings file.
type refusedFiles struct {
	ofReload, ofWatch atomic.Pointer[config.Refusal]
}

// noteReload takes the result of reading all files.
func (r *refusedFiles) noteReload(err error) {
	if err != nil {
		r.ofReload.Store(config.NewRefusal(err, time.Now()))
		return
	}
	r.ofReload.Store(nil)
	r.ofWatch.Store(nil)
}

// noteWatch takes the result of reading the files that the settings name.
func (r *refusedFiles) noteWatch(err error) {
	var refusal *config.Refusal
	if err != nil {
		refusal = config.NewRefusal(err, time.Now())
		refusal.IsWatched = true
	}
	r.ofWatch.Store(refusal)
}

// RefusedFiles implements survey.Process.
func (s *Fencepost) RefusedFiles() (all []config.Refusal) {
	s.eachKeeper(func(k *tlsconf.Keeper, prefix, _ string) {
		if r := k.Refusal(); r != nil {
			mistake := safetext.Line(cmp.Or(r.Path, s.Config().Path) + ": " + prefix + r.Err.Error())
			all = append(all, config.Refusal{At: r.At, Mistakes: []string{mistake}, StopsStart: true, IsWatched: true})
		}
	})
	slices.SortFunc(all, func(a, b config.Refusal) int { return a.At.Compare(b.At) })
	for _, r := range []*config.Refusal{s.refused.ofWatch.Load(), s.refused.ofReload.Load()} {
		if r != nil {
			all = slices.Insert(all, 0, *r)
		}
	}
	return all
}
