package pgcluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"fencepost/soak/rig/try"
)

// Rebuild replaces what the node has by a base backup of a running server of the cluster and starts it as that server's
// standby: the way back for a former primary that was killed. It uses the functions for a base backup and not
// pg_basebackup, which the packaged versions lack (manual, "Making a Base Backup Using the Low Level API").
func (n *Node) Rebuild(ctx context.Context, from *Node) (err error) {
	defer try.Catch(&err)
	try.To(n.Stop(ctx, Fast))
	n.removeSharedMemory()
	try.To(os.RemoveAll(n.DataDir))
	label, err := from.backup(ctx, n.DataDir)
	if err != nil {
		return fmt.Errorf("base backup of %s for %s: %w", from.Name, n.Name, err)
	}
	try.To(n.writeFile("backup_label", label))
	try.To(n.configure())
	try.To(n.follow(from))
	return n.Start(ctx)
}

// backup copies the data directory of a running server and returns the text of the copy's backup_label.
func (n *Node) backup(ctx context.Context, to string) (label string, err error) {
	defer try.Catch(&err)
	start, stop := "pg_backup_start($1, true)", "pg_backup_stop(false)"
	if n.major() < 15 {
		start, stop = "pg_start_backup($1, true, false)", "pg_stop_backup(false, false)"
	}
	conn := try.Get(n.Connect(ctx, "postgres"))
	defer conn.Close(ctx)
	try.Get(conn.Exec(ctx, "SELECT "+start, "fencepost"))
	try.To(n.c.as.copyLive(n.DataDir, to))
	err = conn.QueryRow(ctx, "SELECT labelfile FROM "+stop).Scan(&label)
	return label, err
}

// copyLive copies a data directory while its server changes it: files may vanish meanwhile, the WAL comes by streaming,
// and what belongs to the running server stays behind.
func (a account) copyLive(from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, walking error) (err error) {
		defer try.Catch(&err)
		if errors.Is(walking, fs.ErrNotExist) {
			return nil
		}
		try.To(walking)
		rel := try.Get(filepath.Rel(from, path))
		target := filepath.Join(to, rel)
		if d.IsDir() {
			try.To(os.Mkdir(target, 0o700))
			return a.own(target)
		}
		dir, _, _ := strings.Cut(rel, string(filepath.Separator))
		switch {
		case !d.Type().IsRegular(), strings.HasPrefix(rel, "postmaster."), strings.HasPrefix(rel, "standby.signal"),
			dir == "pg_wal", dir == "pg_replslot", dir == "pg_dynshmem", dir == "pg_stat_tmp":
			return nil
		}
		b, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		try.To(err)
		return a.write(target, b)
	})
}

// write writes a file that belongs to the account.
func (a account) write(path string, b []byte) error {
	return errors.Join(os.WriteFile(path, b, 0o600), a.own(path))
}
