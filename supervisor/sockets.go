package supervisor

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"fencepost/actors/admin/web"
	"fencepost/cluster"
	"fencepost/internal/config"
)

// ErrFleetBind is part of the error of a start that could not listen on the member's address in the fleet.
var ErrFleetBind = errors.New("fleet.bind")

// sockets are all that the process listens on. They are open before anything else begins: a port in use ends a start that no
// server and no other member has heard of. What connects meanwhile waits in the kernel's queue.
type sockets struct {
	tcp      []net.Listener
	addrs    []*net.TCPAddr // those of tcp as openTCP takes them; none under socket activation
	named    []string       // the entries of listen_addr that have a socket in tcp
	unix     []net.Listener
	path     string      // of the Unix socket's file; "": it has none
	inode    os.FileInfo // of that file: a successor may have put its own there by the end
	http     *web.Server // nil: none
	fleet    cluster.Config
	gossip   io.Closer // nil: no fleet
	released bool      // the listener has the sockets for clients

	predecessor predecessor

	// For a successor (handover.go).
	copies     copies
	offer      *net.UnixListener // where it asks; nil: nowhere
	offerInode os.FileInfo
	shared     atomic.Bool // another process may accept on the ports
	foreign    atomic.Bool // the very sockets outlive this process: systemd or a successor has them
	replaced   atomic.Bool // a successor has taken over, and has an offer of its own
}

// bind opens what the settings name. It reports each address that cannot be had, and leaves nothing open then.
func bind(s *Fencepost, cfg *config.Config) (*sockets, error) {
	b := &sockets{}
	err := errors.Join(b.listen(&cfg.Fencepost, &s.parts.Inherited, s.log), b.listenHTTP(s, &cfg.Fencepost), b.listenFleet(s, cfg))
	if err != nil {
		b.close()
		return nil, err
	}
	if err := b.copyAll(); err != nil {
		b.close()
		return nil, err
	}
	return b, nil
}

// listen opens the sockets for clients. It blocks while names are resolved.
func (b *sockets) listen(f *config.Fencepost, from *Inherited, log zerolog.Logger) error {
	b.shared.Store(f.SoReuseport || from.Activated)
	if from.Activated {
		b.foreign.Store(true)
		return b.adopt(from.Listeners, f)
	}
	if err := b.listenTCP(f, from, log); err != nil {
		return err
	}
	if path := f.UnixSocket(); path != "" {
		if ln := from.take("unix", path); ln != nil {
			b.unix, b.path = append(b.unix, ln), path
			b.inode, _ = os.Lstat(path) // nil: there is no file to remove
			b.foreign.Store(true)       // until this process serves
			if b.inode == nil {
				return nil
			}
			return setAccess(path, f)
		}
		return b.listenUnix(path, f)
	}
	return nil
}

func (b *sockets) listenUnix(path string, f *config.Fencepost) error {
	file := path[0] != '@'
	if file {
		if c, err := net.DialTimeout("unix", path, time.Second); err == nil {
			c.Close()
			if !f.SoReuseport {
				return fmt.Errorf("unix_socket_dir: %s is in use by another process", path)
			}
		}
		if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
			return fmt.Errorf("unix_socket_dir: %w", err)
		}
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		return fmt.Errorf("unix_socket_dir: %w", err)
	}
	if b.unix = append(b.unix, ln); file {
		ln.(*net.UnixListener).SetUnlinkOnClose(false)
		b.path = path
		if b.inode, err = os.Lstat(path); err != nil {
			return fmt.Errorf("unix_socket_dir: %w", err)
		}
		return setAccess(path, f)
	}
	return nil
}

// setAccess gives the Unix socket's file its mode and its group.
func setAccess(path string, f *config.Fencepost) error {
	if err := os.Chmod(path, f.UnixSocketMode); err != nil {
		return fmt.Errorf("unix_socket_mode: %w", err)
	}
	if err := setGroup(path, f.UnixSocketGroup); err != nil {
		return fmt.Errorf("unix_socket_group: %w", err)
	}
	return nil
}

func (b *sockets) listenHTTP(s *Fencepost, f *config.Fencepost) error {
	if f.AdminHTTP == "" {
		return nil
	}
	b.http = web.NewServer(s, s.log)
	if ln := s.parts.Inherited.take("tcp", f.AdminHTTP); ln != nil {
		b.http.Use(ln)
		return nil
	}
	if err := b.http.Listen(f.AdminHTTP, f.SoReuseport); err != nil {
		return fmt.Errorf("admin_http: %w", err)
	}
	return nil
}

func (b *sockets) listenFleet(s *Fencepost, cfg *config.Config) error {
	if cfg.Fleet == nil {
		return nil
	}
	c, err := s.fleetConfig(cfg.Fleet, &cfg.Fencepost)
	if err != nil {
		return fmt.Errorf("fleet: %w", err)
	}
	c.HasUnmonitoredHosts = hasUnmonitoredHosts(cfg)
	if b.fleet, b.gossip, err = c.Bound(); err != nil {
		return fmt.Errorf("%w %s: %w", ErrFleetBind, c.Bind, err)
	}
	return nil
}

// close ends HTTP and closes the sockets that were not taken over.
func (b *sockets) close() {
	b.stopHTTP(0) // No actor is left that could answer a request, and clients may be waiting for the next process.
	if b.gossip != nil {
		_ = b.gossip.Close()
	}
	if b.copies.close(); b.offer != nil && !b.replaced.Load() {
		_ = b.offer.Close()
		removeOwn(b.offer.Addr().String(), b.offerInode)
	}
	if b.released {
		return
	}
	for _, l := range slices.Concat(b.tcp, b.unix) {
		_ = l.Close()
	}
	b.removeFile()
}

// removeFile removes the Unix socket's file, if it is still this process's.
func (b *sockets) removeFile() {
	if !b.foreign.Load() {
		removeOwn(b.path, b.inode)
	}
	b.path = ""
}

func removeOwn(path string, inode os.FileInfo) {
	if now, err := os.Lstat(path); err == nil && inode != nil && os.SameFile(now, inode) {
		_ = os.Remove(path)
	}
}

// adopt takes the sockets of the service manager, in the place of listen_addr and unix_socket_dir.
func (b *sockets) adopt(all []net.Listener, f *config.Fencepost) error {
	for _, ln := range all {
		switch ln := ln.(type) {
		case *net.UnixListener:
			b.unix = append(b.unix, ln)
		case *net.TCPListener:
			b.tcp = append(b.tcp, ln)
			if err := setInheritedSocketOptions(ln, f); err != nil {
				return fmt.Errorf("socket activation: %w", err)
			}
		default:
			return errors.New("socket activation: each socket must be a ListenStream")
		}
	}
	return nil
}

// setGroup gives a file to a group, by name or number; "" leaves it.
func setGroup(path, group string) error {
	if group == "" {
		return nil
	}
	if g, err := user.LookupGroup(group); err == nil {
		group = g.Gid
	}
	gid, err := strconv.Atoi(group)
	if err != nil {
		return fmt.Errorf("there is no group %q", group)
	}
	return os.Lchown(path, -1, gid)
}
