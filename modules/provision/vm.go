package provision

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
)

//go:embed vm.md
var vmDoc string

type vmArgs struct {
	Life
	guestconf.VM
}

// Validate checks the arguments against each other.
func (a vmArgs) Validate() error {
	_, err := a.declared("")
	return errors.Join(err, a.validate(a.Name))
}

func (a vmArgs) declared(task string) (l *lifecycle, err error) {
	l = &lifecycle{Life: a.Life, kind: guest.VM, name: cmp.Or(a.Name, task), named: a.Name != "", restore: a.restoring()}
	if !l.staysNameless() {
		a.Name = l.name
	}
	var errs []error
	a.Disks, a.CDROMs = slices.Clone(a.Disks), slices.Clone(a.CDROMs)
	for i, d := range a.Disks {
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
	return defineGuest[vmArgs](guest.VM, module.Spec{Name: "vm", Summary: "Declare a virtual machine or its template", Doc: vmDoc})
}
