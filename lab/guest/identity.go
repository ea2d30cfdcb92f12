package guest

import (
	"crypto/sha256"
	"encoding/base32"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
)

// A guest's identity is the uid and the rtime in its option meta (pve-guest-common, GuestIdentity.pm and AbstractConfig.pm).

const identitySince = "9.2.33"

func (h *Host) keepsIdentity() bool { return h.node.Release().Has("pve-manager", identitySince) }

// splitMeta separates the identity from the other members.
func splitMeta(meta string) (identity, others []string) {
	for _, member := range perl.List(meta) {
		if strings.HasPrefix(member, "uid=") || strings.HasPrefix(member, "rtime=") {
			identity = append(identity, member)
		} else {
			others = append(others, member)
		}
	}
	return identity, others
}

func (c *Config) hasIdentity() bool { return strings.Contains(c.Values["meta"], "uid=") }

// settleIdentity is what a write does to meta. The stored identity stays, and a guest without one gets one unless it is
// migrating. An older node cannot read such a meta, and drops all of it.
func (a *actor) settleIdentity(k *kind, id int, c *Config) {
	if !a.keepsIdentity() {
		if c.hasIdentity() {
			delete(c.Values, "meta")
		}
		return
	}
	var identity []string
	if stored, err := a.load(k, id); err == nil && stored.hasIdentity() {
		identity, _ = splitMeta(stored.Values["meta"])
	} else if c.Values["lock"] != "migrate" {
		now := a.m.Now().UnixMilli()
		sum := sha256.Sum256(fmt.Append(nil, id, now))
		identity = []string{fmt.Sprint("rtime=", now), "uid=" + strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:20])}
	}
	_, others := splitMeta(c.Values["meta"])
	if c.Values["meta"] = strings.Join(slices.Concat(others, identity), ","); c.Values["meta"] == "" {
		delete(c.Values, "meta")
	}
}

// dropsIdentity returns the version of a node that may not get a guest because of its identity; "" if it may. The shutdown of a
// container applies its pending changes, and that write gives it an identity.
func (a *actor) dropsIdentity(k *kind, id int, c *Config, node string) string {
	needs := c.hasIdentity() || k == ct && a.runs(id) && len(c.Pending)+len(c.Deleted) > 0
	if to := a.w.Host(node); needs && to != nil && a.keepsIdentity() && !to.keepsIdentity() {
		return to.node.Release().Version
	}
	return ""
}

func (a *actor) identityRefusal(k *kind, id int, node string) error {
	if c, err := a.load(k, id); err == nil {
		if version := a.dropsIdentity(k, id, c, node); version != "" {
			return fmt.Errorf("node '%s' runs Proxmox VE %s, keeping the guest identity requires %s or newer - upgrade the node first", node, version, identitySince)
		}
	}
	return nil
}
