// Package node runs a real Kubernetes of one node: etcd, the API server, the controllers, the scheduler, the kubelet, kube-proxy,
// CoreDNS, containerd and runc. It pulls no image.
//
// The node has its own network, mount, process, IPC, host name and cgroup namespaces, and no route out. Its cgroups lie below those of
// the caller, and it sees the machine's kernel settings read-only. The folder files has its scripts and settings.
package node

import (
	"context"
	"crypto/x509"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"fencepost/soak/rig/program"
	"fencepost/soak/rig/testcert"
	"fencepost/soak/rig/try"
)

const (
	// ServiceRange has the addresses of all Services.
	ServiceRange = "10.96.0.0/27"
	// nodeIP is also written in the settings files.
	nodeIP = "10.244.0.1"

	systemPath = "/usr/sbin:/usr/bin:/sbin:/bin"
	startLimit = 5 * time.Minute
)

//go:embed files
var files embed.FS

// Folders are where a node is. They are all that another process needs to use it.
type Folders struct {
	Dir      string // for its settings, images, volumes and logs
	Programs string // what scripts/kubernetes-programs.sh prints
}

// Lay writes the node's scripts, settings and certificate into Dir, which must not have them yet.
func (f Folders) Lay() (err error) {
	defer try.Catch(&err)
	try.To(os.CopyFS(f.Dir, try.Get(fs.Sub(files, "files"))))
	try.To(os.Mkdir(f.Logs(), 0o755))
	testcert.New(testcert.Folder(f.Dir)).Issue("admin", func(c *x509.Certificate) {
		c.Subject.Organization = []string{"system:masters"}
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(nodeIP))
	})
	return nil
}

// Logs is the folder with a file *.log for each part of the node. Its folder pods has the kubelet's logs of the present pods.
func (f Folders) Logs() string { return filepath.Join(f.Dir, "log") }

// Client returns a command for kubectl or helm. It works only in the node's network, and takes nothing from the caller's
// environment, so it can reach no other cluster.
func (f Folders) Client(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(f.Programs, "conda", "bin", name), args...)
	cmd.Env = []string{"HOME=" + f.Dir, "KUBECONFIG=" + filepath.Join(f.Dir, "kubeconfig")}
	return cmd
}

// Node is a running node. The kernel ends it if this process is killed.
type Node struct {
	process *program.Process
	cgroups cgroups
}

// Start starts an empty cluster with the images that have been built, and blocks until it can run pods. The caller must Stop it.
func Start(ctx context.Context, f Folders) (*Node, error) {
	n := new(Node)
	if err := n.start(ctx, f); err != nil {
		return nil, errors.Join(fmt.Errorf("start the node: %w", err), n.Stop())
	}
	return n, nil
}

func (n *Node) start(ctx context.Context, f Folders) (err error) {
	defer try.Catch(&err)
	try.To(n.cgroups.create())
	n.process = try.Get(program.Start(program.Command{
		Name:    "node",
		Argv:    append([]string{"bash", "start.sh", f.Programs}, n.cgroups.dirs...),
		Env:     []string{"PATH=" + systemPath, "NODE_IP=" + nodeIP, "SERVICE_RANGE=" + ServiceRange},
		Dir:     f.Dir,
		Log:     filepath.Join(f.Logs(), "boot.log"),
		Session: true,
	}))
	return n.process.Await(ctx, startLimit, func(context.Context) error {
		_, err := os.Stat(filepath.Join(f.Dir, "ready"))
		return err
	})
}

// InNetwork returns a command line that runs argv in the node's network, where Services and pods can be reached.
func (n *Node) InNetwork(argv ...string) []string {
	return append([]string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", n.process.PID())}, argv...)
}

// Process tells when and why the node has ended by itself.
func (n *Node) Process() *program.Process { return n.process }

// Stop kills all processes of the node, waits for their end, and removes its cgroups. Its mounts and its network end with them.
func (n *Node) Stop() error {
	if n.process != nil {
		if err := n.process.Kill(); err != nil {
			return err
		}
	}
	return n.cgroups.remove()
}
