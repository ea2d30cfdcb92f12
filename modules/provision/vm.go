package provision

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed vm.md
var vmDoc string

type vmArgs struct {
	Life
	guestconf.VM
}

// Traits implements traits.Declarer.
func (vmArgs) Traits() traits.Traits {
	const mappingName = `(?:mapping|dirid)=([\w-]+)`
	return traits.Traits{
		Topic:   traits.Guests,
		Rank:    1,
		Effects: forecast.Guests,
		Makes:   traits.Ref{Thing: traits.Guest, In: "id"},
		Needs: slices.Concat(guestNeeds, []traits.Ref{
			{Thing: traits.PCI, In: `options\.hostpci\d+`, Form: traits.PCIAddress},
			{Thing: traits.PCIMapping, In: `options\.hostpci\d+`, Form: mappingName},
			{Thing: traits.USBMapping, In: `options\.usb\d+`, Form: mappingName},
			{Thing: traits.DirMapping, In: `options\.virtiofs\d+`, Form: mappingName},
		}),
		Part:   traits.BeforeStart,
		Import: traits.Import{Runbook: "guests"},
	}
}

// guestNeeds are the needs of both VMs and containers.
var guestNeeds = []traits.Ref{
	{Thing: traits.Storage, In: `(.*\.|.*image_)?storage`},
	{Thing: traits.Bridge, In: `nic\.bridge`},
	{
		Thing: traits.Volume,
		In:    `(.*\.)?image|cloud_init\.snippets\..*|options\.(hookscript|cicustom)`,
		Form:  `[\w.-]+:(?:iso|vztmpl|import|snippets)/[^,/]+`,
	},
	{
		Thing: traits.Device,
		In:    `disk\.volume|options\.(dev|serial|parallel)\d+|device\.path`,
		Form:  traits.AbsolutePath,
	},
	{Thing: traits.Guest, In: "clone", Form: `^[1-9]\d+$`},
	{Thing: traits.Pool, In: "pool"},
}

// Validate checks the arguments against each other.
func (a vmArgs) Validate() error {
	_, err := a.declared("")
	return errors.Join(err, a.validate(a.Name))
}

// ValidateTask checks the task's name where it is that of the guest.
func (a vmArgs) ValidateTask(task string) error { return a.checkTaskName(a.Name, task) }

func (a vmArgs) declared(task string) (l *lifecycle, err error) {
	l = &lifecycle{Life: a.Life, kind: guest.VM, name: cmp.Or(a.Name, task), named: a.Name != "", restore: a.restoring()}
	if !l.staysNameless() {
		a.Name = l.name
	}
	var errs []error
	a.Disks, a.CDROMs = slices.Clone(a.Disks), slices.Clone(a.CDROMs)
	if a.CloudInit != nil {
		l.cloudInitStorage = a.CloudInit.Storage
	}
	for i, d := range a.Disks {
		if d.Ensure != "absent" && d.Ensure != "detached" && d.Image+d.Format != "" {
			l.initial = append(l.initial, initialVolume{slot: d.Slot, image: d.Image, checksum: d.Checksum, format: d.Format})
		}
		a.Disks[i].Image, err = l.addDownload(fmt.Sprintf("disk[%d].", i), d.Slot, "import", d.Image, d.Download)
		errs = append(errs, err)
	}
	for i, d := range a.CDROMs {
		a.CDROMs[i].Image, err = l.addDownload(fmt.Sprintf("cdrom[%d].", i), d.Slot, "iso", d.Image, d.Download)
		if errs = append(errs, err); d.Ensure == "absent" {
			delete(l.downloads, d.Slot)
		}
	}
	l.want, err = a.Want()
	return l, errors.Join(append(errs, err)...)
}

func vmModule() module.Module {
	return defineGuest[vmArgs](guest.VM, module.Spec{Name: "vm", Summary: "Create and configure a virtual machine (VM) or its template", Doc: vmDoc})
}
