package ceph

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// keyTool belongs to pve-manager on a real node. The lab installs it with the versions of Ceph that it works on.
const keyTool = "/usr/share/pve-manager/migrations/pve-cephx-rotate-service-keys"

// ticketKeysExpire is how long the rotating service keys outlive a rotation.
const ticketKeysExpire = 3 * time.Hour

// knowsAES256K reports whether a version has the new cipher.
func knowsAES256K(version string) bool {
	since := "20.2.4"
	if releaseOf(version).name == "squid" {
		since = "19.2.6"
	}
	return machine.CompareVersions(version, since) >= 0
}

// judgeKeys lets a new leader look at the keys. An upgraded monitor that does not lead reports nothing, and the findings stay
// when an older one takes over (a real one drops them with its next change of a key).
func (c *Cluster) judgeKeys() {
	if len(c.quorum) > 0 && knowsAES256K(c.quorum[0].version) {
		c.keysJudged = true
	}
}

// formKeys gives a copy the old keys that its original reports.
func (c *Cluster) formKeys(health []string) {
	reports := func(prefixes ...string) bool {
		return slices.ContainsFunc(health, func(finding string) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(finding, "AUTH_INSECURE_"+prefix) })
		})
	}
	switch {
	case reports("SERVICE_"):
		c.oldKeys, c.keysJudged = true, true
	case reports("CLIENT_KEY_", "KEYS_", "ROTATING_"):
		c.oldKeys, c.keysJudged, c.rotatedAt = true, true, c.model.now()
	}
}

// keyHealth is what a leader with the new cipher makes of the keys of an older cluster.
func (c *Cluster) keyHealth() []check {
	if !c.oldKeys || !c.keysJudged {
		return nil
	}
	clients := 8 // admin, crash and six for bootstrapping
	if c.rotatedAt != 0 {
		clients = 1
	}
	out := []check{
		{"AUTH_INSECURE_CLIENT_KEY_TYPE", warns, fmt.Sprintf("%d auth client entities with insecure key types", clients), clients, nil},
		{"AUTH_INSECURE_KEYS_ALLOWED", warns, "Monitors are configured to allow auth using insecure key types", 1, nil},
		{"AUTH_INSECURE_KEYS_CREATABLE", warns, "Monitors are configured to allow creation of insecure key types", 1, nil},
	}
	if c.rotatedAt == 0 || c.model.now() < c.rotatedAt+ticketKeysExpire {
		out = append(out, check{"AUTH_INSECURE_ROTATING_SERVICE_KEY_TYPE", warns, "4 rotating auth service keys using insecure key types", 4, nil})
	}
	if c.rotatedAt == 0 {
		n := len(c.daemons()) - len(c.mons)
		out = append(out,
			check{"AUTH_INSECURE_SERVICE_KEY_TYPE", fails, fmt.Sprintf("%d auth service entities with insecure key types", n), n, nil},
			check{"AUTH_INSECURE_SERVICE_TICKETS", fails, "Monitors are configured to issue insecure service tickets", 1, nil})
	}
	return out
}

// rotateKeys is keyTool. It takes the time of a rotation, but restarts no daemon.
func (n *Node) rotateKeys(ctx context.Context, p *machine.Proc) int {
	has := func(option string) bool { return slices.Contains(p.Args(), option) }
	if !has("--rotate-cluster-keys") {
		return p.Fail(1, "only --rotate-cluster-keys is simulated")
	}
	c, err := n.rados5(ctx, p.View())
	if err == nil {
		err = n.with(c, func() error {
			if has("--apply") { // a dry run leaves the flags of a killed run, and then refuses because of them
				c.releaseRotationFlags()
			}
			return c.canRotate()
		})
	}
	switch {
	case err != nil:
		p.Println("FAIL: " + err.Error())
		return 1
	case !has("--apply"):
		p.Println("Dry run: nothing was changed.")
		return 0
	case !has("--assume-yes"):
		p.Println("No terminal to confirm the plan on; pass '--assume-yes'.")
		return 1
	}
	err = n.with(c, c.holdRotationFlags)
	if err == nil {
		err = n.pve.Phase(ctx, "ceph:keys", time.Minute)
	}
	if ctx.Err() != nil {
		return 1
	}
	n.model.mu.Lock()
	c.releaseRotationFlags()
	if err == nil {
		c.rotatedAt = n.model.now()
	}
	n.model.mu.Unlock()
	if err != nil {
		p.Println("FAIL: " + err.Error())
		return 1
	}
	p.Println("PASS: the daemons' keys use aes256k")
	return 0
}

// holdRotationFlags sets noout on each OSD, as keyTool does while it works.
func (c *Cluster) holdRotationFlags() error {
	for _, o := range c.osds {
		if o.flags == nil {
			o.flags = map[string]bool{}
		}
		o.flags["noout"] = true
		c.rotationHolds = append(c.rotationHolds, o)
	}
	return nil
}

func (c *Cluster) releaseRotationFlags() {
	for _, o := range c.rotationHolds {
		delete(o.flags, "noout")
	}
	c.rotationHolds = nil
}

func (c *Cluster) canRotate() error {
	if len(c.quorum) < len(c.mons) {
		return errors.New("not all monitors are in the quorum")
	}
	for _, d := range c.daemons() {
		if d.on && !knowsAES256K(d.version) {
			return fmt.Errorf("%s runs %s, which lacks aes256k", d.name(), upstream(d.version))
		}
	}
	for _, one := range c.osdHealth() {
		if one.code != "OSDMAP_FLAGS" && !c.muted[one.code] {
			return fmt.Errorf("health checks prevent restarts:\n  %s: %s", one.code, one.summary)
		}
	}
	return nil
}
