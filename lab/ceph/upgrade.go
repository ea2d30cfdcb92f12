package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/releases"
)

// bornWith sets what a cluster keeps from the version that created it.
func (c *Cluster) bornWith(version string) {
	c.monVersion, c.release, c.oldKeys, c.rotatedAt = version, releaseOf(version).name, !knowsAES256K(version), 0
	c.keysJudged = false
}

// raiseMonVersion follows the oldest monitor, once all are in the quorum.
func (c *Cluster) raiseMonVersion() {
	if len(c.quorum) > 0 && len(c.quorum) == len(c.mons) {
		c.monVersion = slices.MinFunc(c.quorum, func(a, b *mon) int { return machine.CompareVersions(a.version, b.version) }).version
	}
}

// admits says why a daemon cannot start with a version. Releases are named in alphabetical order.
func (c *Cluster) admits(d *daemon, version string) error {
	switch {
	case d.kind == "mgr" || d.version == "":
	case releaseOf(version).name < releaseOf(d.version).name:
		return errors.New("its store was written by a newer release")
	case knowsAES256K(c.monVersion) && !knowsAES256K(version):
		return errors.New("the monitor map has the unsupported feature cephx_auth_aes256k")
	}
	return nil
}

// oldestOSD is the oldest release among the OSDs that are up; "" if none is.
func (c *Cluster) oldestOSD() string {
	oldest := ""
	for _, o := range c.osds {
		if name := releaseOf(o.version).name; o.up && (oldest == "" || name < oldest) {
			oldest = name
		}
	}
	return oldest
}

func (c *Cluster) upgradeHealth() check {
	name := c.oldestOSD()
	return check{"OSD_UPGRADE_FINISHED", warns, fmt.Sprintf("all OSDs are running %s or later but require_osd_release < %s", name, name), perl.Bool(name > c.release), nil}
}

func (k *call) requireOSDRelease() error {
	sure := k.flags["yes-i-really-mean-it"] != ""
	switch name := k.arg(0); {
	case name == k.c.release:
		return nil
	case k.c.oldestOSD() == "" && !sure:
		return refuse(syscall.EPERM, "no OSDs are up; pass --yes-i-really-mean-it to continue")
	case name < k.c.release:
		return refuse(syscall.EPERM, "require_osd_release cannot be lowered once it has been set")
	case name > releaseOf(k.c.monVersion).name:
		return refuse(syscall.EPERM, "not all mons are %s", name)
	case name > k.c.oldestOSD() && !sure:
		return refuse(syscall.EPERM, "not all up OSDs have CEPH_FEATURE_SERVER_%s feature", strings.ToUpper(name))
	}
	k.c.release = k.arg(0)
	return nil
}

// entries are all that the monitors' store holds, with the configuration database.
func (c *Cluster) entries() map[string]string {
	all := maps.Clone(c.store)
	for _, s := range c.config {
		all["config/"+s.section+"/"+s.name] = s.value
	}
	return all
}

// keyEntry is where the store has the key of an encrypted OSD.
func (o *osd) keyEntry() string { return "dm-crypt/osd/" + o.uuid + "/luks" }

// storeCommands are those of the monitors' key-value store.
func storeCommands() map[string]handler {
	return map[string]handler{
		"config-key set": func(k *call) error { k.c.store[k.arg(0)] = k.arg(1); return k.say("set %s", k.arg(0)) },
		"config-key rm":  func(k *call) error { delete(k.c.store, k.arg(0)); return k.say("key deleted") },
		"config-key exists": func(k *call) error {
			if _, ok := k.c.store[k.arg(0)]; !ok {
				return refuse(syscall.ENOENT, "key '%s' doesn't exist", k.arg(0))
			}
			return k.say("key '%s' exists", k.arg(0))
		},
		"config-key get": func(k *call) error {
			value, ok := k.c.entries()[k.arg(0)]
			if !ok {
				return refuse(syscall.ENOENT, "")
			}
			k.out.WriteString(value)
			return nil
		},
		"config-key ls": func(k *call) error {
			if k.format == "" {
				k.format = "json-pretty"
			}
			return k.print(append([]string{}, slices.Sorted(maps.Keys(k.c.entries()))...), nil)
		},
		"config-key dump": func(k *call) error {
			found := k.c.entries()
			maps.DeleteFunc(found, func(key, _ string) bool { return !strings.HasPrefix(key, k.arg(0)) })
			k.format = "json-pretty" // whatever was asked for
			return k.print(found, nil)
		},
	}
}

// StockRepositories fills the repository of a later release once the sources of a node of a Ceph cluster name it, unless something
// was published there.
func (m *Model) StockRepositories(node string) {
	n, err := m.node(node)
	if err != nil {
		return
	}
	m.mu.Lock()
	none := len(m.clusters) == 0
	m.mu.Unlock()
	if none {
		return
	}
	suite := n.pve.Release().Codename
	for _, r := range releasesFor(n.pve.Release().Major()) {
		repo := "ceph-" + r.name
		if r.name <= releaseOf(n.installed("ceph-common")).name || !slices.ContainsFunc(n.sources(), func(s string) bool { return strings.Contains(s, repo) }) ||
			slices.ContainsFunc(n.m.Published(), func(p machine.Package) bool { return p.Repo == repo && (p.Suite == "" || p.Suite == suite) }) {
			continue
		}
		// The new cipher reached all repositories at once, so a node that has it finds the updated packages.
		if knowsAES256K(n.installed("ceph-common")) {
			r.version = cmp.Or(releases.CephOf(r.version).Updates[n.pve.Release().Major()], r.version)
		}
		for _, p := range n.packages(r.version) {
			p.Repo, p.Suite = repo, suite
			n.m.Publish(p)
		}
	}
}

// SetVersion makes it as if Ceph had always had a version: packages, repositories and daemons.
func (m *Model) SetVersion(ctx context.Context, version string) error {
	if releaseOf(version).name == "unknown" {
		return fmt.Errorf("invalid version of Ceph %q: use one such as 18.2.4-pve3", version)
	}
	m.mu.Lock()
	nodes, none := maps.Clone(m.nodes), len(m.clusters) == 0
	for _, c := range m.clusters {
		c.bornWith(version)
		for _, d := range c.daemons() {
			d.version = version
		}
	}
	m.mu.Unlock()
	if none {
		return errors.New("the lab has no Ceph cluster")
	}
	var failed error
	for _, n := range nodes {
		if n.installed("ceph-mon") != "" {
			failed = errors.Join(failed, n.setPackages(ctx, version))
		}
	}
	return failed
}

var repositoryName = regexp.MustCompile(`/ceph-[a-z]+`)

func (n *Node) setPackages(ctx context.Context, version string) error {
	for _, p := range n.modulePackages(version) {
		n.m.Withdraw(p.Name)
		n.m.Offer(p)
	}
	for _, p := range n.usualPackages(version) {
		n.m.Withdraw(p.Name)
		if err := n.m.Install(ctx, p); err != nil {
			return err
		}
	}
	r := releaseOf(version)
	path, text := n.sourceFile(r, "no-subscription")
	if old, err := n.m.FS.ReadFile(path); err == nil {
		text = repositoryName.ReplaceAllString(string(old), "/ceph-"+r.name)
	}
	return write(n.m.FS.View, path, text)
}

// Abandon leaves what remains of a Ceph that was tried and given up: old packages, and a configuration whose monitor is gone.
// It returns what removes the configuration.
func (m *Model) Abandon(ctx context.Context, node string) (func() error, error) {
	n, err := m.node(node)
	if err != nil {
		return nil, err
	}
	v := n.m.FS.View
	if exists(v, confPath) {
		return nil, errors.New("the cluster already has a Ceph configuration")
	}
	text := fmt.Sprintf("[global]\n\tfsid = %s\n\tmon_host = %s\n", n.newUUID(), n.pve.Address())
	return func() error { return errors.Join(v.RemoveAll(confLink), v.RemoveAll(confPath)) },
		errors.Join(n.setPackages(ctx, n.installed("ceph-common")), write(v, confPath, text), n.adminKey(v), symlinkConf(v))
}
