package node

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"fencepost/soak/rig/program"
	"fencepost/soak/rig/try"
)

// This file builds images, which the node imports at its start. The methods need Lay, and may run concurrently.

// Image is the name under which pods find an image. The kubelet would try to pull the tag "latest".
func Image(name string) string { return "localhost/" + name + ":soak" }

// BuildBaseImages builds the image that every pod needs, and Image("postgres"), which has this machine's PostgreSQL and a shell.
func (f Folders) BuildBaseImages(ctx context.Context) (err error) {
	defer try.Catch(&err)
	for _, name := range []string{"pause", "postgres"} {
		dir := f.makeContext(name)
		try.To(program.RunIn(dir, "bash", filepath.Join(f.Dir, name+"-image.sh"), f.Programs))
		f.build(ctx, name, filepath.Join(dir, "Containerfile"), dir)
	}
	return nil
}

// BuildFencepostImage builds Image(name) from Fencepost's Containerfile and a static program. The context is laid out as by
// scripts/release.sh, but its licenses and guides are empty.
func (f Folders) BuildFencepostImage(ctx context.Context, name, containerfile, binary string) (err error) {
	defer try.Catch(&err)
	dir := f.makeContext(name)
	try.To(program.RunIn(dir, "install", "-D", binary, runtime.GOARCH+"/fencepost"))
	try.To(os.Symlink("fencepost", filepath.Join(dir, runtime.GOARCH, "pgbouncer")))
	try.To(program.RunIn(dir, "install", "-d", "docs", "writable/tmp", "writable/var/lib/fencepost"))
	try.To(os.WriteFile(filepath.Join(dir, "LICENSES"), nil, 0o644))
	f.build(ctx, name, containerfile, dir)
	return nil
}

func (f Folders) makeContext(name string) string {
	dir := filepath.Join(f.Dir, "builds", name, "context")
	try.To(os.MkdirAll(dir, 0o755))
	return dir
}

// build gives buildah a store of its own, and no network.
func (f Folders) build(ctx context.Context, name, containerfile, contextDir string) {
	work := filepath.Dir(contextDir)
	archive := filepath.Join(f.Dir, "images", name+".tar")
	try.To(os.MkdirAll(filepath.Dir(archive), 0o755))
	cmd := exec.CommandContext(ctx, "unshare", "--net", "--mount",
		"buildah", "--root", filepath.Join(work, "store"), "--runroot", filepath.Join(work, "run"), "--storage-driver", "vfs",
		"build", "--quiet", "--pull-never",
		"--format", "docker", // The OCI format has no HEALTHCHECK.
		"--build-arg", "TARGETARCH="+runtime.GOARCH,
		"--tag", "docker-archive:"+archive+":"+Image(name),
		"--file", containerfile, contextDir)
	cmd.Env = append(os.Environ(), "TMPDIR="+work)
	try.To(program.Run(cmd))
	try.To(os.RemoveAll(work))
}
