// Package rejections writes the record of rejected versions to the nodes of a cluster, with what follows from it on
// each: apt's pins, and the lasting kernel pin. What they should be is decided in package packages.
package rejections

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Node is what one node has.
type Node struct {
	Boot     packages.Boot
	Versions map[string]string

	conn  transport.Conn
	files frame.Answers
}

// Read reads a node without starting apt.
func Read(ctx context.Context, conn transport.Conn) (*Node, error) {
	reads := packages.QuickBootReads()
	probe := frame.Command(2*time.Minute, append(reads, packages.Select("installed", "rejected_pins")...)...)
	files, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return nil, fmt.Errorf("cannot read the blocked versions: %w", err)
	}
	boot, err := packages.ParseBoot(files)
	if err != nil {
		return nil, err
	}
	return &Node{Boot: boot, Versions: pve.ParsePresentPackages(files.Text("installed")), conn: conn, files: files}, nil
}

// MergeLocalCopy merges a record into the node's own copy, and tells apt.
func (n *Node) MergeLocalCopy(ctx context.Context, record packages.Rejections) error {
	n.Boot.Rejected = n.Boot.Rejected.Merge(record)
	if err := n.write(ctx, "rejected", packages.RejectedFile, n.Boot.Rejected.Text()); err != nil {
		return err
	}
	return n.write(ctx, "rejected_pins", packages.RejectedPins, n.Boot.Rejected.Preferences(n.Versions))
}

// WriteClusterCopy writes the node's record to pmxcfs, if it has one.
func (n *Node) WriteClusterCopy(ctx context.Context) error {
	if n.Versions["pve-cluster"] == "" {
		return nil
	}
	return n.write(ctx, "rejected_shared", packages.RejectedShared, n.Boot.Rejected.Text())
}

// prepareWrite names a temporary file that apt ignores, and that no other node uses.
const prepareWrite = `# write the rejected versions
umask 022
record_tmp=$1.$(hostname).$$.bak
case $1 in /etc/pve/*) ;; *) mkdir -p "${1%/*}" ;; esac
`

func (n *Node) write(ctx context.Context, read, path, text string) error {
	if strings.TrimSpace(string(n.files.Text(read))) == strings.TrimSpace(text) {
		return nil
	}
	data := []byte(text)
	c := transport.Command{Script: prepareWrite + safefile.WriteRecord(data), Argv: []string{path}, Stdin: data, Timeout: 30 * time.Second}
	if text == "" {
		c.Script, c.Stdin = `rm -f "$1"`, nil
	}
	return n.do(ctx, "write "+path, c)
}

// pinScript makes $1 the pin, or none. The note is written first and marked as done last, so that the next look sees
// a cut. unpin also takes a pin for one boot away, so $5 is set again.
//
//go:embed pin.sh
var pinScript string

// Pin gives the node the kernel pin of a wanted state.
func (n *Node) Pin(ctx context.Context, want packages.Boot) error {
	if n.Boot.SamePinAndLoader(want) && n.Boot.OneShotPin == want.OneShotPin {
		return nil
	}
	ours := lists.AppendNew(slices.Clone(want.Stay.Kernels), n.Boot.Stay.Kernels...)
	before := cmp.Or(want.Stay.Before, n.Boot.Stay.Before)
	err := n.do(ctx, "change the kernel pin", transport.Command{
		Script: shellfile.Fill(pinScript, "pin_file", packages.LastingPinFile), Timeout: 5 * time.Minute,
		Argv: []string{want.Pin, strings.Join(ours, " "), before, fmt.Sprint(want.HasLastingPin()), want.OneShotPin},
	})
	if err != nil {
		return err
	}
	return n.verifyPin(ctx)
}

// verifyPin asks the boot loader, because proxmox-boot-tool succeeds even if it has skipped a partition.
func (n *Node) verifyPin(ctx context.Context) error {
	now, err := Read(ctx, n.conn)
	if err != nil || !now.Boot.LoaderOutdated() {
		return err
	}
	return fmt.Errorf("the kernel pin has no effect: %s\n  check: the warnings of proxmox-boot-tool refresh; "+
		"with GRUB, a pin does not work if GRUB_DISABLE_SUBMENU is set", now.Boot.Deviation())
}

func (n *Node) do(ctx context.Context, what string, c transport.Command) error {
	c.Mutates = true
	r, err := n.conn.Run(ctx, c)
	if err := cmp.Or(err, r.Err(c)); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}
