package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/snapshot"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lua/luatest"
)

// build loads the site and makes its machines.
func (l *testLab) build(ctx context.Context, o luatest.Options) error {
	b := l.bench
	l.site.paths = b.sites
	var copied *snapshot.Snapshot
	if o.Snapshot != "" {
		if o.Fresh || ofCluster(o) {
			return errors.New("a snapshot cannot be combined with fresh, guests, ceph, qdevice or files")
		}
		var err error
		if copied, err = openSnapshot(b.place(o.Snapshot)); err != nil {
			return err
		}
	}
	switch {
	case o.Nodes > 0:
		file := filepath.Join(l.dir, "site.hcl")
		if err := os.WriteFile(file, []byte(madeUpSite(o)), 0o600); err != nil {
			return err
		}
		l.site.paths = []string{file}
	case o.Site != "":
		l.site.paths = []string{b.place(o.Site)}
	case copied != nil && len(b.sites) == 0:
		var err error
		if l.site.paths, err = inventoryOf(copied, l.dir); err != nil {
			return err
		}
	case len(b.sites) == 0:
		l.site.paths = []string{b.folder}
	}
	var told commandOutput
	doc, err := l.app(nil, &told).loadForLab(ctx, l.site)
	if err != nil {
		if text := strings.TrimSpace(told.String()); text != "" {
			return fmt.Errorf("%s:\n%s", explain(err), text)
		}
		return errors.New(explain(err))
	}
	l.doc = doc
	b.app.secrets.Add(doc.Secrets...)
	if copied != nil {
		return l.copy(ctx, copied, o)
	}
	release, err := testRelease(o.PVE)
	if err != nil {
		return err
	}
	spec := labSpec(doc.Site, release, idleSpeed, uint64(o.Seed))
	addBackends(&spec, doc)
	for i := range spec.Hosts {
		spec.Hosts[i].Updates = o.Updates
	}
	clusters := doc.Site.Clusters
	switch {
	case o.Fresh || len(clusters) == 0:
		if ofCluster(o) {
			return errors.New("guests, ceph, qdevice and files need a formed cluster, and this lab has none")
		}
		l.made, err = startedLab(ctx, spec, nil)
		return err
	case len(clusters) > 1:
		return fmt.Errorf("the site has %d clusters, and a lab can form only one: set fresh = true", len(clusters))
	case len(clusters[0].Nodes) == 0:
		return fmt.Errorf("cluster %s has no nodes", clusters[0].Name)
	}
	g, err := grow(spec, doc.Site, clusters[0], o)
	if err != nil {
		return err
	}
	l.made, err = startedLab(ctx, g.spec, &g.formed)
	return err
}

// ofCluster reports whether something is wanted that only a cluster can have.
func ofCluster(o luatest.Options) bool {
	return len(o.Guests) > 0 || o.Ceph || o.QDevice != "" || len(o.Files) > 0
}

// copy makes a lab of a snapshot.
func (l *testLab) copy(ctx context.Context, s *snapshot.Snapshot, o luatest.Options) error {
	if err := sameNodes(s, l.doc); err != nil {
		return err
	}
	c, err := copyOf(s, l.doc.Site, idleSpeed, uint64(o.Seed))
	if err != nil {
		return err
	}
	l.made, err = c.build(ctx)
	return err
}

// startedLab makes a lab, starts it, and forms its cluster unless that is nil.
func startedLab(ctx context.Context, spec lab.Spec, formed *lab.Formed) (*lab.Lab, error) {
	made, err := lab.New(spec)
	if err != nil {
		return nil, fmt.Errorf("the site cannot be simulated: %w", err)
	}
	if err = made.Start(ctx); err == nil && formed != nil {
		err = made.Form(ctx, *formed)
	}
	if err != nil {
		made.Close()
		return nil, fmt.Errorf("the cluster cannot be simulated: %w", err)
	}
	return made, nil
}

// testRelease is the version that a test means by "8" or "9".
func testRelease(version string) (string, error) {
	switch version {
	case "9":
		return defaultRelease, nil
	case "8":
		return "8.4.14", nil
	}
	if dots := strings.Count(version, "."); dots != 1 && dots != 2 {
		return "", fmt.Errorf("pve: %q must be 8, 9, or a version such as %q", version, defaultRelease)
	}
	return version, nil
}
