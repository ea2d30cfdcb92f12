package testbench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/lua/luatest"
)

// build loads the site and makes its machines.
func (l *testLab) build(ctx context.Context, o luatest.Options) error {
	b := l.bench
	l.paths = b.sites
	var copied *snapshot.Snapshot
	if o.Snapshot != "" {
		if o.Fresh || ofCluster(o) {
			return errors.New("a snapshot cannot be combined with the options \"fresh\", \"guests\", \"ceph\", \"qdevice\" or \"files\"")
		}
		var err error
		if copied, err = labsite.ReadSnapshot(b.place(o.Snapshot)); err != nil {
			return err
		}
	}
	switch {
	case o.Nodes > 0:
		file := filepath.Join(l.dir, "site.hcl")
		if err := os.WriteFile(file, []byte(madeUpSite(o)), 0o600); err != nil {
			return err
		}
		l.paths = []string{file}
	case o.Site != "":
		l.paths = []string{b.place(o.Site)}
	case copied != nil && len(b.sites) == 0:
		var err error
		if l.paths, err = labsite.WriteInventory(copied, l.dir); err != nil {
			return err
		}
	case len(b.sites) == 0:
		l.paths = []string{b.folder}
	}
	var told commandOutput
	doc, err := b.runner.Program.Load(ctx, l.process(nil, &told), l.paths)
	if err != nil {
		if text := strings.TrimSpace(told.String()); text != "" {
			return fmt.Errorf("%w:\n%s", err, text)
		}
		return err
	}
	l.doc = doc
	b.runner.Secrets.Add(doc.Secrets...)
	options := labsite.Options{Speed: idleSpeed, Seed: uint64(o.Seed), Updates: o.Updates, Tasks: doc}
	if copied != nil {
		l.made, _, err = labsite.Copy(ctx, copied, doc.Site, options)
		return err
	}
	if options.Release, err = testRelease(o.PVE); err != nil {
		return err
	}
	clusters := doc.Site.Clusters
	switch {
	case o.Fresh || len(clusters) == 0:
		if ofCluster(o) {
			return errors.New("the options \"guests\", \"ceph\", \"qdevice\" and \"files\" need a formed cluster, but this lab starts without a cluster")
		}
		l.made, err = labsite.Fresh(ctx, doc, options)
		return err
	case len(clusters) > 1:
		return fmt.Errorf("the site has %d clusters, and a lab can form only one: set fresh = true to start without a cluster", len(clusters))
	case len(clusters[0].Nodes) == 0:
		return fmt.Errorf("cluster %s has no nodes", clusters[0].Name)
	}
	setup := labsite.Setup{Ceph: o.Ceph, QDevice: o.QDevice, Files: o.Files}
	for _, table := range o.Guests {
		g, err := testGuest(table)
		if err != nil {
			return fmt.Errorf("guests: %w", err)
		}
		setup.Guests = append(setup.Guests, g)
	}
	l.made, err = labsite.Formed(ctx, doc, clusters[0], setup, options)
	return err
}

// ofCluster reports whether something is wanted that only a cluster can have.
func ofCluster(o luatest.Options) bool {
	return len(o.Guests) > 0 || o.Ceph || o.QDevice != "" || len(o.Files) > 0
}

// testRelease is the version that a test means by "8" or "9".
func testRelease(version string) (string, error) {
	switch version {
	case "9":
		return labsite.DefaultRelease, nil
	case "8":
		return "8.4.14", nil
	}
	if dots := strings.Count(version, "."); dots != 1 && dots != 2 {
		return "", fmt.Errorf("pve: %q must be 8, 9, or a version such as %q", version, labsite.DefaultRelease)
	}
	return version, nil
}

// madeUpSite is the inventory of a cluster that no site describes.
func madeUpSite(o luatest.Options) string {
	var b strings.Builder
	b.WriteString("cluster \"lab\" {\n")
	for i := 1; i <= o.Nodes; i++ {
		fmt.Fprintf(&b, "  node \"pve%d\" {\n    address = \"192.0.2.%d\"\n    links   = [\"10.0.1.%d\", \"10.0.2.%d\"]\n    vars    = { ceph = \"10.0.3.%d\" }\n  }\n", i, 10+i, i, i, i)
	}
	b.WriteString("}\n")
	return b.String()
}
