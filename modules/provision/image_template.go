package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// appliance is an entry of pveam's index.
type appliance struct{ Template, Package, Architecture, Location, SHA512Sum string }

// applianceIndex is a node's index. Proxmox VE updates it daily; a new node has the one that came with its packages.
type applianceIndex struct {
	node    string
	entries []appliance
	current bool
	// arm says that the node is arm64. The index has the templates of all architectures.
	arm bool
}

const indexIsCurrent = `[ -n "$(find /var/lib/pve-manager/apl-info/download.proxmox.com -mmin -1800)" ] &&
grep -q 'update successful' /var/log/pveam.log`

func readIndex(ctx context.Context, t module.Target, node string) (applianceIndex, error) {
	index := applianceIndex{node: node}
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return index, err
	}
	r, err := conn.Run(ctx, transport.Command{Script: "uname -m; " + indexIsCurrent})
	index.arm = strings.TrimSpace(r.Out()) == guest.ARM
	if index.current = r.Exit == 0; err == nil {
		err = api.Do(ctx, conn, api.Get(api.Join("/nodes", node, "aplinfo"), nil), &index.entries)
	}
	return index, err
}

// find looks for a file name, or for a name without version. It returns why there is not exactly one.
func (x applianceIndex) find(name string) (appliance, error) {
	var found, foreign, names []string
	var entry appliance
	for _, e := range x.entries {
		short, _, _ := strings.Cut(e.Template, "_")
		named := short == name || e.Package == name
		native := (e.Architecture == "arm64") == x.arm
		if e.Template == name || (named && native) {
			found, entry = append(found, e.Template), e
		} else if named {
			foreign = append(foreign, e.Template)
		}
		if strings.Contains(name, "_") {
			short = e.Template
		}
		names = append(names, short)
	}
	r := &module.Refusal{
		Host: x.node, Gate: "template " + name, Want: "the name of one template", Look: "pveam available",
		Saw: "pveam has no such template; the most similar names are " + nearest(name, names),
		Fix: "correct the name; for a template that was published today, run pveam update",
	}
	if len(found) == 1 {
		return entry, nil
	} else if slices.Sort(found); len(found) > 1 {
		r.Saw, r.Fix = "the name matches "+strings.Join(found, ", "), "use the full name"
	} else if len(foreign) > 0 {
		r.Saw = "pveam does not have this template for the node's architecture; it has only " + strings.Join(foreign, ", ")
		r.Fix = "choose a template that pveam lists for the node's architecture, or specify a template URL"
	} else if len(names) == 0 {
		r.Saw, r.Fix = "pveam lists no templates at all", "run pveam update, and see /var/log/pveam.log"
	}
	return appliance{}, r
}

// lookUp replaces the name of a template by its file's, and gives its origin. A template that the index does not have
// may be on the storage all the same, so that is an obstacle only to a download.
func (a *imageArgs) lookUp(ctx context.Context, t module.Target, node string) (imageOrigin, error) {
	index, err := module.Remember(t, node+" templates", module.UntilWrite, func() (applianceIndex, error) { return readIndex(ctx, t, node) })
	if err != nil {
		return imageOrigin{}, err
	}
	name := a.Template
	entry, missing := index.find(name)
	o := imageOrigin{url: webAddress(entry.Location), shown: name, unlisted: missing}
	if missing == nil {
		if a.Template, o.checksum = entry.Template, digestOf(entry.SHA512Sum); o.url == nil || !checksumForm.MatchString(o.checksum) {
			return o, fmt.Errorf("%s: pveam has no URL or no SHA-512 sum of %s: use the \"url\" and \"checksum\" arguments instead", node, name)
		}
		o.shown = shownURL(o.url)
		rememberedName(t, name, entry.Template)
	}
	if !index.current && entry.Template != name {
		o.update = index.updating(name)
	}
	return o, nil
}

// rememberedName is the file that the plan has found for a template, or else the given one.
func rememberedName(t module.Target, template, file string) string {
	file, _ = module.Remember(t, "template "+template, module.UntilWrite, func() (string, error) { return file, nil }) // it cannot fail
	return file
}

// updating is the change that brings the index up to date. The download is planned again after it.
func (x applianceIndex) updating(name string) *module.Change {
	id := "templates@" + x.node
	return &module.Change{
		ID: id, Host: x.node, Action: module.Run, Summary: "update the index of container templates", Slots: map[string]int{id: 1},
		Predicted: "the template index is outdated", Invalidates: func() bool { return true },
		Apply: func(ctx context.Context, t module.Target) error {
			update := transport.Command{Script: indexIsCurrent + " || pveam update", Timeout: 10 * time.Minute}
			_, failed := members.Run(ctx, t, x.node, "pveam update", update) // it may fail for one of its sources only
			now, err := readIndex(ctx, t, x.node)
			if err == nil && !now.current {
				err = fmt.Errorf("%s: the template index is still outdated: see /var/log/pveam.log", x.node)
				return module.Untouched(errors.Join(err, failed))
			}
			if err == nil {
				_, err = now.find(name)
			}
			return module.Untouched(err)
		},
	}
}

// ociImages came with Proxmox VE 9.1.
var ociImages = pve.Feature{Package: "libpve-storage-perl", Since: "9.0.18"}

// refuseOCI says why a node cannot have the file, if that is an OCI image. pulls says that it comes from a registry.
func (p imagePlace) refuseOCI(ctx context.Context, t module.Target, pulls bool) error {
	if p.content != "vztmpl" || !strings.HasSuffix(p.name, ".tar") || forecast.Of(t).On(p.node).May(forecast.Installs) {
		return nil
	}
	r, err := members.Try(ctx, t, p.node, transport.Command{Script: pve.PackagesRead(ociImages.Package).Command + " && test -f /usr/bin/skopeo"})
	switch installed, gate := pve.ParsePackages(r.Stdout), "image "+p.volume(); {
	case err != nil:
		return err
	case !ociImages.In(installed):
		return &module.Refusal{
			Host: p.node, Gate: gate, Saw: ociImages.Saw(installed) + " does not support OCI images or .tar templates", Look: ociImages.Look(),
			Want: "Proxmox VE 9.1, with " + ociImages.Want(), Fix: "upgrade the node, or use a compressed system template",
		}
	case pulls && r.Exit != 0:
		return &module.Refusal{
			Host: p.node, Gate: gate, Saw: "skopeo is not installed", Want: "skopeo, which Proxmox VE uses to pull OCI images",
			Look: "dpkg-query -W skopeo", Fix: "install skopeo in an earlier package task",
		}
	}
	return nil
}
