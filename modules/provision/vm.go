package provision

import (
	"cmp"
	_ "embed"
	"errors"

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
	_, err := a.Want()
	return errors.Join(err, a.validate(a.Name))
}

func (a vmArgs) declared(task string) (l *lifecycle, err error) {
	l = &lifecycle{Life: a.Life, kind: guest.VM, name: cmp.Or(a.Name, task), named: a.Name != ""}
	if !l.staysNameless() {
		a.Name = l.name
	}
	l.want, err = a.Want()
	return l, err
}

func vmModule() module.Module {
	return defineGuest[vmArgs](guest.VM, module.Spec{Name: "vm", Summary: "Declare a virtual machine or its template", Doc: vmDoc})
}
