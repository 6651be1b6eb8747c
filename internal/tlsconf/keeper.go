package tlsconf

import (
	"cmp"
	"crypto/tls"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Keeper holds the configuration for one side that was right last. Its files may change at any time: it takes a new certificate when it
// is whole, and stays with the old one until then.
type Keeper struct {
	// Make is what turns settings and files into a configuration: Settings.ForClients, for one.
	Make func(Settings, Files) (*tls.Config, error)
	// FellBack, if not nil, is told why a TLS handshake has failed when the login has then succeeded in plain text. It must not block.
	FellBack func(error)

	mu       sync.Mutex // guards what follows; nothing else is locked while it is held
	settings Settings
	files    Files // of the present configuration
	refused  Files // seen last, and wrong
	times    int   // that these were seen
	present  atomic.Pointer[tls.Config]
	expires  atomic.Pointer[time.Time]
	refusal  atomic.Pointer[Refusal]
	counts   counters
	stamp    atomic.Uint64
	hosts    atomic.Pointer[map[Host]*Keeper] // see ApplyHosts; nil: all hosts have these settings
	shard    *Keeper                          // of a host's Keeper: the one that counts for it
}

// Config is the present configuration; nil: no TLS, as of a nil Keeper. It does not block.
func (k *Keeper) Config() *tls.Config {
	if k == nil {
		return nil
	}
	return k.present.Load()
}

// Apply takes new settings. Where neither they nor their files have changed the configuration stays, with the sessions that clients may
// resume. With an error everything is as before.
func (k *Keeper) Apply(s Settings) error {
	files, err := s.Read()
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if s == k.settings && files == k.files {
		k.forgetRefusal()
		return nil
	}
	return k.apply(s, files)
}

// Refresh looks whether the files have changed, and takes them if they are right. An error is told once, and not of files that somebody
// is just writing: when they are found wrong, and the same, for the second time.
func (k *Keeper) Refresh() (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	files, err := k.settings.Read()
	switch {
	case err != nil:
		files = Files{Key: err.Error()} // stands for what cannot be read
	case files == k.files:
		k.forgetRefusal()
		return false, nil
	default:
		if err = k.apply(k.settings, files); err == nil {
			return true, nil
		}
	}
	if files != k.refused {
		k.refused, k.times = files, 0
	}
	if k.times++; k.times == 2 {
		k.refusal.Store(&Refusal{At: time.Now(), Path: k.settings.pathOf(err), Err: err})
		return false, err
	}
	return false, nil
}

func (k *Keeper) apply(s Settings, files Files) error {
	made, err := k.Make(s, files)
	if err != nil {
		return err
	}
	k.settings, k.files = s, files
	k.forgetRefusal()
	k.present.Store(made)
	k.expires.Store(new(files.expires()))
	cmp.Or(k.shard, k).stamp.Add(1)
	return nil
}

// Refusal is an error of Refresh. Path is the file that it is about, or "".
type Refusal struct {
	At   time.Time
	Path string
	Err  error
}

// Refusal returns why the files on the disk are not in use, or nil. It does not block.
func (k *Keeper) Refusal() *Refusal { return k.refusal.Load() }

func (k *Keeper) forgetRefusal() {
	k.refused, k.times = Files{}, 0
	k.refusal.Store(nil)
}

func (s Settings) pathOf(err error) string {
	fault, ok := errors.AsType[*Fault](err)
	if !ok {
		return ""
	}
	return map[string]string{"cert_file": s.CertFile, "key_file": s.KeyFile, "ca_file": s.CAFile, "crl_file": s.CRLFile}[fault.Key]
}
