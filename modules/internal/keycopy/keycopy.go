// Package keycopy guards changes that remove or replace a key that data depends on. Such a change needs a permission,
// is shown as final, and first copies the key to a folder that only root can read.
package keycopy

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The folders of the copies: on a node of Proxmox VE, and on any other host.
const (
	ClusterFolder = "/etc/pve/priv/pxrun-keys"
	HostFolder    = "/var/lib/pxrun-keys"
)

// FolderOf is where a host keeps its copies.
func FolderOf(h inventory.Host) string {
	if h.Cluster == "" {
		return HostFolder
	}
	return ClusterFolder
}

// Key is a file with a key.
type Key struct {
	// Name is for people: "the encryption key of storage pbs".
	Name string
	Path string
}

// Refuse is the refusal of a task that would lose the key and lacks allow_key_loss.
func (k Key) Refuse(gate, fix string) module.Refusals {
	r := &module.Refusal{
		Gate: gate, Saw: fmt.Sprintf("this change would remove or replace %s (%s)", k.Name, k.Path),
		Want: "to keep the key, because the data cannot be read without it", Look: "ls -l " + k.Path, Fix: fix,
	}
	module.Offer(r, permit.Set("allow_key_loss", true).Then(", which keeps a copy in "+ClusterFolder))
	return module.Refusals{r}
}

// Guard marks a change that loses some keys as final, and makes it copy them to a folder of its host first.
func Guard(c *module.Change, folder string, keys ...Key) {
	if len(keys) == 0 {
		return
	}
	var names []string
	for _, k := range keys {
		names = append(names, k.Name)
	}
	c.Final = cmp.Or(c.Final, c.Impact.Permanent) // a plan shows only one of the two
	if c.Final != "" {
		c.Final += ", and "
	}
	c.Final += fmt.Sprintf("the loss of %s (a copy stays in %s)", strings.Join(names, " and "), folder)
	c.Risk = module.RiskDestructive
	host, apply := c.Host, c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		for _, k := range keys {
			if err := k.Copy(ctx, t, host, folder); err != nil {
				return err
			}
		}
		return apply(ctx, t)
	}
}

// copyScript copies the file $1 to the folder $2. The name starts with a digest of the content, so a copy never
// overwrites another key. mkdir has no -p, because /etc/pve may be unmounted.
//
//go:embed copy.sh
var copyScript string

// Copy copies the key, if its file exists, and reports where the copy is. The key does not leave the host.
func (k Key) Copy(ctx context.Context, t module.Target, host, folder string) error {
	c := transport.Command{Script: copyScript, Argv: []string{k.Path, folder}, Timeout: time.Minute}
	r, err := members.Run(ctx, t, host, "copy "+k.Name+" to "+folder, c)
	if path := strings.TrimSpace(string(r.Stdout)); err == nil && path != "" {
		t.Warn(host, fmt.Sprintf("a copy of %s is in %s", k.Name, path))
	}
	return err
}
